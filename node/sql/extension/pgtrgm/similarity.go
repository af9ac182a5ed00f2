package pgtrgm

import "slices"

// share is the size of the intersection of two sets over that of their union.
func share(common, a, b int) float32 { return float32(common) / float32(a+b-common) }

func similarity(a, b string) float32 {
	x, y := setOf(a), setOf(b)
	if len(x) == 0 || len(y) == 0 {
		return 0
	}
	common := 0
	for _, t := range x {
		if _, ok := slices.BinarySearchFunc(y, t, compare); ok {
			common++
		}
	}
	return share(common, len(x), len(y))
}

// extent is a run of a text's trigrams that begins at from. It has size different ones, and shares common of
// them with the text that is looked for.
type extent struct{ from, size, common int }

// wordSearch looks for the extent of a text that is most similar to another text. The search is greedy: the
// extent's beginning never moves back.
type wordSearch struct {
	extent
	text   []trigram
	wanted map[trigram]bool
	last   map[trigram]int // where the extent has each of its trigrams last
	// bounds has the places between words if extents must be whole words, and is nil otherwise.
	bounds map[int]bool
}

// wordSimilarity means nothing once stop has returned true.
func wordSimilarity(needle, text string, strict bool, stop func() bool) float32 {
	all, ends := sequence(text)
	w := wordSearch{extent: extent{from: -1}, text: all, wanted: map[trigram]bool{}, last: map[trigram]int{}}
	for _, t := range setOf(needle) {
		w.wanted[t] = true
	}
	if strict {
		w.from, w.bounds = 0, map[int]bool{0: true}
		for _, end := range ends {
			w.bounds[end] = true
		}
	}
	best := float32(0)
	for i, t := range all {
		if i%256 == 255 && stop() {
			break
		}
		if w.from < 0 && !w.wanted[t] {
			continue
		}
		if w.from < 0 {
			w.from = i
		}
		if _, ok := w.last[t]; !ok {
			w.count(&w.extent, t, 1)
		}
		w.last[t] = i
		if strict && w.bounds[i+1] || !strict && w.wanted[t] {
			best = max(best, w.shorten(i))
		}
	}
	return best
}

func (w *wordSearch) count(e *extent, t trigram, n int) {
	e.size += n
	if w.wanted[t] {
		e.common += n
	}
}

// shorten moves the beginning of the extent that ends at to as far as that improves it, and returns its similarity.
func (w *wordSearch) shorten(to int) float32 {
	from, best := w.from, share(w.common, len(w.wanted), w.size)
	for e := w.extent; e.from <= to; e.from++ {
		if s := share(e.common, len(w.wanted), e.size); s > best && (w.bounds == nil || w.bounds[e.from]) {
			best, w.extent = s, e
		}
		if t := w.text[e.from]; w.last[t] == e.from {
			w.count(&e, t, -1)
		}
	}
	for ; from < w.from; from++ {
		if t := w.text[from]; w.last[t] == from {
			delete(w.last, t)
		}
	}
	return best
}
