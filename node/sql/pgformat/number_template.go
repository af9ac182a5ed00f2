package pgformat

import (
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Formats of to_char and to_number follow formatting.c (NUMDesc_prepare, NUM_processor) step by step.

type numTok uint8

const (
	numText numTok = iota
	num9
	num0
	numPoint
	numComma
	numG
	numL
	numMI
	numPL
	numSG
	numPR
	numS
	numRN
	numTH
	numV
	numFM
	numB
	numE
)

type numNode struct {
	tok   numTok
	lower bool
	text  string
}

var numKeywords = []struct {
	word string
	tok  numTok
}{
	{"EEEE", numE}, {"FM", numFM}, {"MI", numMI}, {"PL", numPL}, {"PR", numPR}, {"RN", numRN}, {"SG", numSG}, {"SP", numText},
	{"TH", numTH}, {"9", num9}, {"0", num0}, {".", numPoint}, {",", numComma}, {"B", numB}, {"D", numPoint}, {"G", numG},
	{"L", numL}, {"S", numS}, {"V", numV}, {"C", numText},
}

// numDesc is what a format says as a whole.
type numDesc struct {
	pre, post, multi                                           int
	zeroStart, zeroEnd                                         int
	preLsign                                                   int
	lsign                                                      byte // 0, '<' before, '>' after the number
	zero, decimal, fill, lsignSet, plus, minus, bracket, roman bool
	multiSet, sci                                              bool
	nodes                                                      []numNode
}

func numSyntax(msg string) error { return pgerror.New(pgerrcode.SyntaxError, "%s", msg) }

func parseNumFormat(f string) (*numDesc, error) {
	d := &numDesc{}
	upper := strings.ToUpper(f)
outer:
	for i := 0; i < len(f); {
		if f[i] == '"' {
			j := i + 1
			var text []byte
			for j < len(f) && f[j] != '"' {
				if f[j] == '\\' && j+1 < len(f) {
					j++
				}
				text = append(text, f[j])
				j++
			}
			d.nodes = append(d.nodes, numNode{text: string(text)})
			i = j + 1
			continue
		}
		if f[i] == '\\' && i+1 < len(f) && f[i+1] == '"' {
			i++
		}
		for _, k := range numKeywords {
			if len(upper) == len(f) && strings.HasPrefix(upper[i:], k.word) && k.tok != numText {
				n := numNode{tok: k.tok, lower: f[i] >= 'a' && f[i] <= 'z'}
				if err := d.add(k.tok); err != nil {
					return nil, err
				}
				d.nodes = append(d.nodes, n)
				i += len(k.word)
				continue outer
			}
		}
		_, width := utf8.DecodeRuneInString(f[i:])
		d.nodes = append(d.nodes, numNode{text: f[i : i+width]})
		i += width
	}
	return d, nil
}

func (d *numDesc) add(tok numTok) error {
	if d.sci && tok != numE {
		return numSyntax("\"EEEE\" must be the last pattern used")
	}
	switch tok {
	case num9:
		switch {
		case d.bracket:
			return numSyntax("\"9\" must be ahead of \"PR\"")
		case d.multiSet:
			d.multi++
		case d.decimal:
			d.post++
		default:
			d.pre++
		}
	case num0:
		if d.bracket {
			return numSyntax("\"0\" must be ahead of \"PR\"")
		}
		if !d.zero && !d.decimal {
			d.zero, d.zeroStart = true, d.pre+1
		}
		if d.decimal {
			d.post++
		} else {
			d.pre++
		}
		d.zeroEnd = d.pre + d.post
	case numPoint:
		if d.decimal {
			return numSyntax("multiple decimal points")
		}
		if d.multiSet {
			return numSyntax("cannot use \"V\" and decimal point together")
		}
		d.decimal = true
	case numFM:
		d.fill = true
	case numS:
		if d.lsignSet {
			return numSyntax("cannot use \"S\" twice")
		}
		if d.plus || d.minus || d.bracket {
			return numSyntax("cannot use \"S\" and \"PL\"/\"MI\"/\"SG\"/\"PR\" together")
		}
		d.lsignSet = true
		if d.lsign = '>'; !d.decimal {
			d.lsign, d.preLsign = '<', d.pre
		}
	case numMI, numPL, numSG:
		if d.lsignSet {
			return numSyntax("cannot use \"S\" and \"" + map[numTok]string{numMI: "MI", numPL: "PL", numSG: "SG"}[tok] + "\" together")
		}
		d.minus = d.minus || tok != numPL
		d.plus = d.plus || tok != numMI
	case numPR:
		if d.lsignSet || d.plus || d.minus {
			return numSyntax("cannot use \"PR\" and \"S\"/\"PL\"/\"MI\"/\"SG\" together")
		}
		d.bracket = true
	case numRN:
		d.roman = true
	case numV:
		if d.decimal {
			return numSyntax("cannot use \"V\" and decimal point together")
		}
		d.multiSet = true
	case numE:
		if d.fill || d.lsignSet || d.bracket || d.minus || d.plus || d.roman || d.multiSet {
			return pgerror.New(pgerrcode.SyntaxError, "\"EEEE\" is incompatible with other formats").
				WithDetail("\"EEEE\" may only be used together with digit and decimal point patterns.")
		}
		d.sci = true
	}
	return nil
}
