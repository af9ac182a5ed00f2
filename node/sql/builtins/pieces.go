package builtins

import (
	"strings"
	"unicode/utf8"
)

// pieceBytes is how much of a long text a function takes before it looks whether it must end: some 100 µs.
const pieceBytes = 1 << 16

// mapPieces is f(s), for an f that changes each character without regard to the others. The result may
// be longer than s by more bytes. It means nothing if ctx must stop.
func mapPieces(ctx *EvalContext, s string, more int, f func(string) string) string {
	if len(s) <= pieceBytes {
		return f(s)
	}
	var b strings.Builder
	b.Grow(len(s) + more)
	for len(s) > 0 && !ctx.Stop() {
		n := min(pieceBytes, len(s))
		for n < len(s) && !utf8.RuneStart(s[n]) {
			n++
		}
		b.WriteString(f(s[:n]))
		s = s[n:]
	}
	return b.String()
}

// index is strings.Index, which takes a second for 100 MB that nearly match everywhere. It means nothing
// if ctx must stop.
func index(ctx *EvalContext, s, part string) int {
	piece := max(pieceBytes, len(part))
	for at := 0; ; at += piece {
		end := min(at+piece+len(part), len(s))
		if i := strings.Index(s[at:end], part); i >= 0 {
			return at + i
		}
		if end == len(s) || ctx.Stop() {
			return -1
		}
	}
}

// count is strings.Count of a part that is not empty. It means nothing if ctx must stop.
func count(ctx *EvalContext, s, part string) int {
	if len(part) == 1 || len(s) <= pieceBytes {
		return strings.Count(s, part)
	}
	for n := 0; ; n++ {
		i := index(ctx, s, part)
		if i < 0 || ctx.step() {
			return n
		}
		s = s[i+len(part):]
	}
}
