package builtins

import "strings"

// Short returns an expression of the catalogs without the parentheses that PostgreSQL leaves out when it is asked for
// the short form (pg_get_expr and its like, psql's \d). e has all of them, as definitions are stored.
func Short(e string) string { return short(e, "") }

// short does that for a part of an expression. Outside are the parentheses around it that were left out: in, an
// operator, or "::" if a cast follows; empty if anything may stand there.
func short(e, in string) string {
	var b strings.Builder
	if op := operatorOf(e); op != "" {
		in = op
	}
	cases := 0
	for i := 0; i < len(e); i++ {
		switch c := e[i]; {
		case c == '\'' || c == '"':
			end := quoteEnd(e, i)
			b.WriteString(e[i:end])
			i = end - 1
		case c == '(' || c == '[':
			end := groupEnd(e, i)
			if end == len(e) {
				return b.String() + e[i:]
			}
			inner, after := e[i+1:end], in
			switch {
			case strings.HasPrefix(e[end+1:], "::"):
				after = "::"
			case cases > 0:
				after = ""
			}
			switch {
			case c == '[' || belongs(e[:i]):
				b.WriteString(e[i:i+1] + short(inner, "") + e[end:end+1])
			case needed(operatorOf(inner), after, i == 0):
				b.WriteString("(" + short(inner, "") + ")")
			default:
				b.WriteString(short(inner, after))
			}
			i = end
		case isWord(c):
			end := wordEnd(e, i)
			switch e[i:end] {
			case "CASE":
				cases++
			case "END":
				cases--
			}
			b.WriteString(e[i:end])
			i = end - 1
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}

// belongs reports whether an opening parenthesis is part of what stands before it: a call, a type's length, a list.
func belongs(before string) bool {
	if before == "" {
		return false
	}
	last := before[len(before)-1]
	return isWord(last) || last == '"' || strings.HasSuffix(before, " ANY ") || strings.HasSuffix(before, " ALL ") || strings.HasSuffix(before, " IN ")
}

// needed is PostgreSQL's isSimpleNode (ruleutils.c): whether op needs parentheses as a part of what has the operator
// in, as its first operand or a later one.
func needed(op, in string, first bool) bool {
	switch {
	case op == "AT":
		return true // AT TIME ZONE has its own
	case op == "" || in == "":
		return false
	case in == "AND" || in == "OR":
		return op == "ANY" || op == "OR" && in == "AND"
	case in == "NOT":
		return op == "ANY" || op == "AND" || op == "OR" || op == "NOT"
	}
	rank := map[string]int{"+": 1, "-": 1, "*": 2, "/": 2, "%": 2}
	inner, outer := rank[op], rank[in]
	return inner == 0 || outer == 0 || inner < outer || inner == outer && !first
}

// operatorOf returns the operator that joins the parts of an expression: a symbol, AND, OR, NOT, IS, AT, or ANY for
// those that compare with an array. "- x" has the operator "IS": it is not one of arithmetic between two parts.
func operatorOf(e string) (op string) {
	cases := 0
	for i := 0; i < len(e); i++ {
		switch c := e[i]; {
		case c == '\'' || c == '"':
			i = quoteEnd(e, i) - 1
		case c == '(' || c == '[':
			i = groupEnd(e, i)
		case isWord(c):
			end := wordEnd(e, i)
			switch w := e[i:end]; {
			case w == "CASE":
				cases++
			case w == "END":
				cases--
			case cases > 0:
			case w == "AND" || w == "OR" || w == "IS" || w == "AT" || w == "NOT" && i == 0:
				return w
			case w == "ANY" || w == "ALL":
				return "ANY"
			}
			i = end - 1
		case cases == 0 && op == "" && strings.IndexByte("+-*/<>=~!@#%^&|?", c) >= 0:
			end := i + 1
			for end < len(e) && strings.IndexByte("+-*/<>=~!@#%^&|?", e[end]) >= 0 {
				end++
			}
			if op = e[i:end]; i == 0 {
				op = "IS"
			}
			i = end - 1
		}
	}
	return op
}

func isWord(c byte) bool {
	return c == '_' || c == '.' || c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= 0x80
}

func wordEnd(e string, i int) int {
	for i < len(e) && isWord(e[i]) {
		i++
	}
	return i
}

// quoteEnd returns where a quoted string or name ends. One that holds its quote is two in a row.
func quoteEnd(e string, i int) int {
	if end := strings.IndexByte(e[i+1:], e[i]); end >= 0 {
		return i + end + 2
	}
	return len(e)
}

// groupEnd returns the position of the bracket that closes the one at i; the text's length if there is none.
func groupEnd(e string, i int) int {
	for depth := 0; i < len(e); i++ {
		switch e[i] {
		case '\'', '"':
			i = quoteEnd(e, i) - 1
		case '(', '[':
			depth++
		case ')', ']':
			if depth--; depth == 0 {
				return i
			}
		}
	}
	return len(e)
}

// IndexKey returns an expression of the catalogs as it is written in an index's list of keys: in parentheses, unless it
// looks like a call. pretty asks for the short form.
func IndexKey(e string, pretty bool) string {
	name := 0
	for name < len(e) && (isWord(e[name]) || e[name] == '"') {
		if e[name] == '"' {
			name = quoteEnd(e, name)
		} else {
			name++
		}
	}
	call := name < len(e) && e[name] == '(' && groupEnd(e, name) == len(e)-1 && (name > 0 || operatorOf(e[1:len(e)-1]) == "AT")
	if pretty {
		e = Short(e)
	}
	if call {
		return e
	}
	return "(" + e + ")"
}
