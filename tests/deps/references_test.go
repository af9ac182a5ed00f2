package deps

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

const root = "../.."

var (
	safetyHeading = regexp.MustCompile(`^### (S\d+) `)
	safetyLetter  = regexp.MustCompile(`^- \*\*\(([a-z])\)\*\* `)
	raftRule      = regexp.MustCompile(`(?m)^//  (\d+)\. `)

	safetyCited = regexp.MustCompile(`\bS\d+\b`)
	letterCited = regexp.MustCompile(`\b(S\d+) \(?([a-z])(?:-([a-z]))?[),.:;]`)
	raftCited   = regexp.MustCompile(`\b[Rr]ules? (\d+(?:(?:, | and | to )\d+)*)`)
	number      = regexp.MustCompile(`\d+`)
)

// TestCitedRulesExist: safety rules are in docs/safety.md, those of votes and leases in node/raftnet/doc.go.
func TestCitedRulesExist(t *testing.T) {
	safety, raft := map[string]bool{}, map[string]bool{}
	rule := ""
	for _, line := range strings.Split(read(t, "docs/safety.md"), "\n") {
		if strings.HasPrefix(line, "#") {
			rule = ""
		}
		if m := safetyHeading.FindStringSubmatch(line); m != nil {
			rule = m[1]
			safety[rule] = true
		}
		if m := safetyLetter.FindStringSubmatch(line); m != nil {
			safety[rule+" "+m[1]] = true
		}
	}
	for _, m := range raftRule.FindAllStringSubmatch(read(t, "node/raftnet/doc.go"), -1) {
		raft[m[1]] = true
	}
	if len(safety) == 0 || len(raft) == 0 {
		t.Fatalf("found %d safety rules and %d raftnet rules: have their formats changed?", len(safety), len(raft))
	}
	cites := func(file, text string) {
		for _, c := range safetyCited.FindAllString(text, -1) {
			if !safety[c] {
				t.Errorf("%s cites %s, which docs/safety.md does not have", file, c)
			}
		}
		for _, m := range letterCited.FindAllStringSubmatch(text, -1) {
			for _, letter := range m[2:] {
				if letter != "" && !safety[m[1]+" "+letter] {
					t.Errorf("%s cites %s (%s), which docs/safety.md does not have", file, m[1], letter)
				}
			}
		}
	}
	for _, file := range files(t, ".go") {
		comments, messages := texts(t, file)
		cites(file, comments)
		for _, m := range messages {
			if _, cited, ok := strings.Cut(m, "SAFETY "); ok {
				cites(file, cited)
			}
		}
		for _, m := range raftCited.FindAllStringSubmatch(comments, -1) {
			for _, n := range number.FindAllString(m[1], -1) {
				if !raft[n] {
					t.Errorf("%s cites rule %s, which node/raftnet/doc.go does not have", file, n)
				}
			}
		}
	}
	for _, file := range files(t, ".md") {
		cites(file, read(t, file))
	}
}

// texts returns a Go file's comments, joined so that a citation may go over two lines, and its string literals.
func texts(t *testing.T, file string) (comments string, literals []string) {
	src := []byte(read(t, file))
	set := token.NewFileSet()
	var s scanner.Scanner
	s.Init(set.AddFile(file, set.Base(), len(src)), src, nil, scanner.ScanComments)
	var b strings.Builder
	for {
		switch _, tok, lit := s.Scan(); tok {
		case token.EOF:
			return b.String(), literals
		case token.COMMENT:
			b.WriteString(strings.TrimSpace(strings.TrimPrefix(lit, "//")) + " ")
		case token.STRING:
			literals = append(literals, lit)
		}
	}
}

var (
	codeBlock  = regexp.MustCompile("(?ms)^\\s*```.*?^\\s*```")
	codeSpan   = regexp.MustCompile("`[^`\n]*`")
	heading    = regexp.MustCompile(`(?m)^#+ +(.+?) *$`)
	linkText   = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)
	notInSlug  = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	inlineLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	linkTarget = regexp.MustCompile(`(?m)^\[([^\]]+)\]: +(\S+)`)
	ruleLink   = regexp.MustCompile(`\[(S\d+)\](?:$|[^(])`)
)

// TestLinksInDocuments follows relative links to files, and to headings in documents.
func TestLinksInDocuments(t *testing.T) {
	docs := files(t, ".md")
	anchors := map[string]map[string]bool{}
	for _, file := range docs {
		anchors[file] = headings(codeBlock.ReplaceAllString(read(t, file), ""))
	}
	for _, file := range docs {
		text := codeSpan.ReplaceAllString(codeBlock.ReplaceAllString(read(t, file), ""), "")
		var links []string
		for _, m := range inlineLink.FindAllStringSubmatch(text, -1) {
			links = append(links, m[1])
		}
		defined := map[string]bool{}
		for _, m := range linkTarget.FindAllStringSubmatch(text, -1) {
			defined[m[1]] = true
			links = append(links, m[2])
		}
		for _, m := range ruleLink.FindAllStringSubmatch(text, -1) {
			if !defined[m[1]] {
				t.Errorf("%s: [%s] has no link target at the end of the file", file, m[1])
			}
		}
		for _, link := range links {
			if strings.Contains(link, ":") { // another site
				continue
			}
			path, anchor, _ := strings.Cut(link, "#")
			target := file
			if path != "" {
				target = filepath.Join(filepath.Dir(file), path)
			}
			if _, err := os.Stat(filepath.Join(root, target)); err != nil {
				t.Errorf("%s links to %s, which does not exist", file, link)
			} else if anchor != "" && anchors[target] != nil && !anchors[target][anchor] {
				t.Errorf("%s links to %s, but %s has no such heading", file, link, target)
			}
		}
	}
}

// headings returns the anchors that GitHub gives to a document's headings.
func headings(text string) map[string]bool {
	all := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(text, -1) {
		slug := notInSlug.ReplaceAllString(strings.ToLower(linkText.ReplaceAllString(m[1], "$1")), "")
		slug = strings.ReplaceAll(slug, " ", "-")
		unique := slug
		for i := 1; all[unique]; i++ {
			unique = slug + "-" + strconv.Itoa(i)
		}
		all[unique] = true
	}
	return all
}

// files returns the repository's files with an extension, as paths from its root.
func files(t *testing.T, ext string) []string {
	t.Helper()
	var all []string
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		if d.IsDir() && (strings.HasPrefix(rel, ".") && rel != "." || rel == "bin" || rel == "data" || d.Name() == "node_modules") {
			return filepath.SkipDir
		}
		if !d.IsDir() && filepath.Ext(rel) == ext {
			all = append(all, rel)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func read(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, file))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
