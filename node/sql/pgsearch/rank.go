package pgsearch

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// Ranks are those of PostgreSQL to the last bit. So each step has the precision that it has there, and the
// conversions keep the compiler from fusing operations.

// Weights says how much a word counts, by its Weight.
type Weights [4]float32

// DefaultWeights returns the weights that apply unless a call gives others.
func DefaultWeights() Weights { return Weights{0.1, 0.2, 0.4, 1} }

// The bits of a rank's normalization: what the rank is divided by.
const (
	byLogLength = 1 << iota
	byLength
	byCoverDistance
	byLexemes
	byLogLexemes
	byItselfPlusOne
)

// length counts the words.
func (v Vector) length() int {
	n := 0
	for _, l := range v {
		n += max(len(l.Positions), 1)
	}
	return n
}

func log2(n int) float64 { return math.Log(float64(n)) / math.Ln2 }

// Rank is ts_rank: it goes by how often the words occur and, for And and Phrase, by how near each other.
func (v Vector) Rank(meter Meter, q *Query, w Weights, normalization int) float32 {
	if len(v) == 0 || q == nil {
		return 0
	}
	operands := q.Operands()
	slices.SortStableFunc(operands, func(a, b *Query) int { return strings.Compare(a.Word, b.Word) })
	operands = slices.CompactFunc(operands, func(a, b *Query) bool { return a.Word == b.Word })
	var rank float32
	if (q.Op == And || q.Op == Phrase) && len(operands) > 1 {
		rank = meteredVector{v, meter}.rankByDistance(operands, w)
	} else {
		rank = meteredVector{v, meter}.rankByFrequency(operands, w)
	}
	if normalization&byLogLength != 0 {
		rank = float32(float64(rank) / log2(v.length()+1))
	}
	if normalization&byLength != 0 {
		rank /= float32(v.length())
	}
	if normalization&byLexemes != 0 {
		rank /= float32(len(v))
	}
	if normalization&byLogLexemes != 0 {
		rank = float32(float64(rank) / log2(len(v)+1))
	}
	if normalization&byItselfPlusOne != 0 {
		rank /= rank + 1
	}
	return rank
}

// ranked returns the positions. A lexeme without any counts as the last word.
func (l *Lexeme) ranked() []Position {
	if len(l.Positions) == 0 {
		return []Position{MaxPosition}
	}
	return l.Positions
}

func (v meteredVector) rankByFrequency(operands []*Query, w Weights) float32 {
	const limit = 1.64493406685 // of the sum of 1/n²
	rank := float32(0)
	for _, o := range operands {
		for _, l := range v.find(o) {
			sum, heaviest, at := float32(0), float32(-1), 0
			for i, p := range l.ranked() {
				sum += w[p.Weight()] / float32((i+1)*(i+1))
				if w[p.Weight()] > heaviest {
					heaviest, at = w[p.Weight()], i+1
				}
			}
			rank = float32(float64(rank) + float64(heaviest+sum-heaviest/float32(at*at))/limit)
		}
	}
	return rank / float32(len(operands))
}

func nearness(distance int) float32 {
	if distance > 100 {
		return 1e-30
	}
	return float32(1 / (1.005 + float64(0.05*math.Exp(float64(distance)/1.5-2))))
}

func (v meteredVector) rankByDistance(operands []*Query, w Weights) float32 {
	rank := float32(-1)
	var earlier []*Lexeme // of each operand so far, the last lexeme that matches it
	for _, o := range operands {
		found := v.find(o)
		for i := range found {
			for _, other := range earlier {
				if v.meter.Stop() {
					return 0
				}
				rank = addPairs(rank, &found[i], other, w)
			}
		}
		if len(found) > 0 {
			earlier = append(earlier, &found[len(found)-1])
		}
	}
	if rank < 0 {
		return 1e-20
	}
	return rank
}

// addPairs raises a rank by each pair of positions of two lexemes. A rank below 0 has no pair yet.
func addPairs(rank float32, a, b *Lexeme, w Weights) float32 {
	for _, p := range a.ranked() {
		for _, q := range b.ranked() {
			distance := max(p.Number()-q.Number(), q.Number()-p.Number())
			if distance == 0 && len(a.Positions) > 0 && len(b.Positions) > 0 {
				continue
			}
			pair := float32(math.Sqrt(float64(w[p.Weight()] * w[q.Weight()] * nearness(cmp.Or(distance, MaxPosition+1)))))
			if rank < 0 {
				rank = pair
			} else {
				rank = float32(1 - float64((1-float64(rank))*(1-float64(pair))))
			}
		}
	}
	return rank
}

// hit is a word of a document with the operands that it matches.
type hit struct {
	position Position
	lexeme   int
	operands []*Query
}

const hitBytes = 128

// hits returns the words that match an operand, in the order of the document.
func (v Vector) hits(meter Meter, q *Query) []hit {
	var all []hit
	for _, o := range q.Operands() {
		from, to := v.span(o.Word, o.Prefix)
		if meter.Stop() || !meter.Charge(hitBytes*int64(v[from:to].length())) {
			return nil
		}
		for i := from; i < to; i++ {
			for _, p := range v[i].Positions {
				if o.accepts(p) {
					all = append(all, hit{p, i, []*Query{o}})
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b hit) int {
		return cmp.Or(a.position.Number()-b.position.Number(), cmp.Compare(a.position, b.position), a.lexeme-b.lexeme)
	})
	out := all[:0]
	for _, h := range all {
		if n := len(out) - 1; n >= 0 && out[n].position == h.position && out[n].lexeme == h.lexeme {
			out[n].operands = append(out[n].operands, h.operands...)
		} else {
			out = append(out, h)
		}
	}
	return out
}

// firstMatch adds hits from one on, forward (step 1) or backward (-1). It returns the one with which q matches, or -1.
func firstMatch(meter Meter, q *Query, hits []hit, from, step int) int {
	w := Window{}
	for i := from; i >= 0 && i < len(hits) && !meter.Stop(); i += step {
		for _, o := range hits[i].operands {
			w.Add(o, hits[i].position.Number())
		}
		if q.Matches(w) {
			return i
		}
	}
	return -1
}

// covers returns the shortest runs of hits that match the query.
func covers(meter Meter, q *Query, hits []hit) (out [][]hit) {
	for {
		end := firstMatch(meter, q, hits, 0, 1)
		if end < 0 {
			return out
		}
		begin := firstMatch(meter, q, hits[:end+1], end, -1)
		if begin >= 0 {
			out = append(out, hits[begin:end+1])
		}
		hits = hits[max(begin, 0)+1:]
	}
}

// RankCovers is ts_rank_cd: it goes by how many short runs of words match the whole query.
func (v Vector) RankCovers(meter Meter, q *Query, w Weights, normalization int) float32 {
	all := covers(meter, q, v.hits(meter, q))
	if len(all) == 0 {
		return 0
	}
	var rank, nearness, lastMiddle float64
	for i, cover := range all {
		inverse := 0.0
		for _, h := range cover {
			inverse += 1 / float64(w[h.position.Weight()])
		}
		first, last := cover[0].position.Number(), cover[len(cover)-1].position.Number()
		others := last - first - (len(cover) - 1)
		if others < 0 { // several lexemes have one position
			others = (len(cover) - 1) / 2
		}
		rank += float64(len(cover)) / inverse / float64(1+others)
		middle := float64(first+last) / 2
		if i > 0 && middle > lastMiddle {
			nearness += 1 / (middle - lastMiddle)
		}
		lastMiddle = middle
	}
	if normalization&byLogLength != 0 {
		rank /= math.Log(float64(v.length() + 1))
	}
	if normalization&byLength != 0 {
		rank /= float64(v.length())
	}
	if normalization&byCoverDistance != 0 && nearness > 0 {
		rank /= float64(len(all)) / nearness
	}
	if normalization&byLexemes != 0 {
		rank /= float64(len(v))
	}
	if normalization&byLogLexemes != 0 {
		rank /= log2(len(v) + 1)
	}
	if normalization&byItselfPlusOne != 0 {
		rank /= rank + 1
	}
	return float32(rank)
}
