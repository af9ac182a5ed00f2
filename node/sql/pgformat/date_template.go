package pgformat

import "strings"

// dateKeywords are the patterns of to_char and to_timestamp, the longer before their prefixes.
var dateKeywords = []string{
	"A.D.", "A.M.", "B.C.", "P.M.", "Y,YYY", "SSSSS", "MONTH", "HH24", "HH12", "IDDD", "IYYY", "SSSS", "YYYY",
	"DAY", "DDD", "FF1", "FF2", "FF3", "FF4", "FF5", "FF6", "IYY", "MON", "TZH", "TZM", "YYY",
	"AD", "AM", "BC", "CC", "DD", "DY", "FX", "HH", "ID", "IW", "IY", "MI", "MM", "MS", "OF", "PM", "RM", "SS", "TZ", "US", "WW", "YY",
	"D", "I", "J", "Q", "W", "Y",
}

// dateNode is a pattern with its modifiers, or literal text.
type dateNode struct {
	key    string // upper case; empty for text
	spell  string // as it was written
	text   string
	quoted bool // the text was in double quotes
	fm     bool
	th     string // TH or th after it
}

// spells reports whether s begins with a keyword, in upper or in lower case. Names may also be capitalized.
func spells(s, key string) bool {
	word := prefix(s, len(key))
	if len(word) < len(key) || word[0]|0x20 != key[0]|0x20 {
		return false
	}
	if key == "MONTH" || key == "MON" || key == "DAY" || key == "DY" {
		if word == key[:1]+strings.ToLower(key[1:]) {
			return true
		}
	}
	return word == key || word == strings.ToLower(key)
}

func parseDateFormat(f string, stop func() bool) []dateNode {
	var out []dateNode
	fm, tm := false, false
outer:
	for i := 0; i < len(f) && !stop(); {
		switch {
		case f[i] == '"':
			j := i + 1
			var text []byte
			for j < len(f) && f[j] != '"' {
				if f[j] == '\\' && j+1 < len(f) {
					j++
				}
				text = append(text, f[j])
				j++
			}
			out = append(out, dateNode{text: string(text), quoted: true})
			i = j + 1
			continue
		case f[i] == '\\' && i+1 < len(f) && f[i+1] == '"':
			out = append(out, dateNode{text: `"`})
			i += 2
			continue
		case spells(f[i:], "FM"):
			fm = true
			i += 2
			continue
		case spells(f[i:], "TM"):
			tm = true
			i += 2
			continue
		}
		for _, k := range dateKeywords {
			if !spells(f[i:], k) {
				continue
			}
			n := dateNode{key: k, spell: f[i : i+len(k)], fm: fm}
			if tm && (k == "MONTH" || k == "DAY" || k == "MON" || k == "DY") {
				n.fm = true // a localized name is not padded
			}
			i += len(k)
			fm, tm = false, false
			if spells(f[i:], "TH") {
				n.th = f[i : i+2]
				i += 2
			}
			out = append(out, n)
			continue outer
		}
		out = append(out, dateNode{text: f[i : i+1]})
		fm, tm = false, false
		i++
	}
	return out
}

var (
	monthNames = []string{"January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November", "December"}
	dayNames   = []string{"Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"}
	romanMonth = []string{"I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII"}
)
