package regress

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/atolldb/atoll/node/sql/parser"
)

// outcome is what the score compares of an answer.
type outcome struct {
	rows, tags    []string
	code, message string // of an error
}

func (o *outcome) add(msg pgproto3.BackendMessage) {
	switch msg := msg.(type) {
	case *pgproto3.DataRow:
		values := make([]string, len(msg.Values))
		for i, v := range msg.Values {
			if values[i] = "NULL"; v != nil {
				values[i] = strconv.Quote(string(v))
			}
		}
		o.rows = append(o.rows, strings.Join(values, " "))
	case *pgproto3.CopyData:
		o.rows = slices.AppendSeq(o.rows, strings.Lines(string(msg.Data)))
	case *pgproto3.CommandComplete:
		o.tags = append(o.tags, string(msg.CommandTag))
	case *pgproto3.ErrorResponse:
		o.code, o.message = msg.Code, msg.Message
	}
}

func (o outcome) String() string {
	if o.code != "" {
		return o.code + " " + o.message
	}
	return fmt.Sprintf("%s: %.600s", strings.Join(o.tags, ", "), strings.Join(o.rows, " / "))
}

const rowsDiffer = "rows differ"

// causes puts the most frequent refusals into words.
var causes = map[string]string{
	pgerrcode.UndefinedTable:         "a relation is missing, mostly because its CREATE failed",
	pgerrcode.UndefinedColumn:        "a column is missing",
	pgerrcode.UndefinedFunction:      "a function or operator is missing",
	pgerrcode.UndefinedObject:        "a type or another object is missing",
	pgerrcode.InFailedSQLTransaction: "an earlier statement of the transaction failed",
}

// names matches the parts of a message that name one object or value.
var names = regexp.MustCompile(`"[^"]*"|\d+`)

// difference says why two outcomes of a statement do not agree; "" if they do. Statements agree if they fail
// with the same SQLSTATE, or have the same command tags and rows. The order of rows counts if it is asked for.
func difference(got, want outcome, ordered bool) string {
	switch {
	case got.code == want.code && got.code != "":
		return ""
	case got.code == pgerrcode.FeatureNotSupported:
		return got.code + ": " + names.ReplaceAllString(got.message, "…")
	case causes[got.code] != "":
		return got.code + ": " + causes[got.code]
	case got.code != "" && want.code != "":
		return "the SQLSTATE is " + got.code + " instead of " + want.code
	case got.code != "":
		return "only Atoll fails, with " + got.code
	case want.code != "":
		return "only PostgreSQL fails, with " + want.code
	case !slices.Equal(slices.Sorted(slices.Values(got.rows)), slices.Sorted(slices.Values(want.rows))):
		return rowsDiffer
	case ordered && !slices.Equal(got.rows, want.rows):
		return "the order of rows differs"
	case !slices.Equal(got.tags, want.tags):
		return "the command tag differs"
	}
	return ""
}

// classify says whether a query counts, which EXPLAIN and empty ones do not, and whether it orders its rows.
func classify(sql string) (counts, ordered bool) {
	statements, err := parser.Parse(sql)
	if err != nil || len(statements) == 0 {
		return err != nil, false
	}
	last := statements[len(statements)-1].Node
	return last.GetExplainStmt() == nil, len(last.GetSelectStmt().GetSortClause()) > 0
}

// score is the result of one script.
type score struct {
	script     string
	statements int
	reasons    map[string]int // how many statements differ for each
}

func (s score) agree() int {
	n := s.statements
	for _, differ := range s.reasons {
		n -= differ
	}
	return n
}

// formatScores writes the file of expected differences.
func formatScores(scores []score) string {
	var b strings.Builder
	agree, all, rows := 0, 0, 0
	for _, s := range scores {
		agree, all, rows = agree+s.agree(), all+s.statements, rows+s.reasons[rowsDiffer]
		fmt.Fprintf(&b, "\n%s: %d of %d agree\n", s.script, s.agree(), s.statements)
		for _, reason := range slices.Sorted(maps.Keys(s.reasons)) {
			fmt.Fprintf(&b, "%7d %s\n", s.reasons[reason], reason)
		}
	}
	return fmt.Sprintf("# %d of %d statements agree (%.1f%%). Rows differ in %d.\n", agree, all, 100*float64(agree)/float64(max(all, 1)), rows) + b.String()
}

var (
	scriptLine = regexp.MustCompile(`^(\S+): \d+ of (\d+) agree$`)
	reasonLine = regexp.MustCompile(`^ +(\d+) (.+)$`)
)

// parseScores reads what formatScores wrote.
func parseScores(text string) map[string]score {
	scores := map[string]score{}
	var s score
	for line := range strings.SplitSeq(text, "\n") {
		if m := scriptLine.FindStringSubmatch(line); m != nil {
			s = score{script: m[1], reasons: map[string]int{}}
			s.statements, _ = strconv.Atoi(m[2])
			scores[s.script] = s
		} else if m := reasonLine.FindStringSubmatch(line); m != nil {
			s.reasons[m[2]], _ = strconv.Atoi(m[1])
		}
	}
	return scores
}
