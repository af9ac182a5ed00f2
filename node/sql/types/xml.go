package types

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"regexp"
	"strings"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
)

// Values of xml are of KindString, and hold their text as it was given.

const maxXMLDepth = 256 // as in libxml2

// xmlDeclaration matches a declaration. Its groups are the version and standalone, with their quotes.
var xmlDeclaration = regexp.MustCompile(`^<\?xml\s+version\s*=\s*("[^"]*"|'[^']*')(?:\s+encoding\s*=\s*(?:"[^"]*"|'[^']*'))?` +
	`(?:\s+standalone\s*=\s*("yes"|"no"|'yes'|'no'))?\s*\?>`)

// appendXML prints as PostgreSQL does: without the encoding, and without a declaration that says nothing else.
func appendXML(dst []byte, s string) []byte {
	m := xmlDeclaration.FindStringSubmatch(s)
	if m == nil {
		return append(dst, strings.TrimPrefix(s, "\n")...)
	}
	rest, version, standalone := s[len(m[0]):], m[1][1:len(m[1])-1], strings.Trim(m[2], `"'`)
	if version == "1.0" && standalone == "" {
		return append(dst, strings.TrimPrefix(rest, "\n")...)
	}
	dst = append(dst, `<?xml version="`+version+`"`...)
	if standalone != "" {
		dst = append(dst, ` standalone="`+standalone+`"`...)
	}
	return append(append(dst, "?>"...), rest...)
}

// checkXML fails unless s is well-formed content. With a DOCTYPE it must be a document.
func checkXML(s string, stop func() bool) error {
	d := xml.NewDecoder(strings.NewReader(s[len(xmlDeclaration.FindString(s)):]))
	var c xmlCheck
	for n := 1; ; n++ {
		if n%1024 == 0 && stop != nil && stop() {
			return ErrStopped
		}
		token, err := d.RawToken()
		switch {
		case errors.Is(err, io.EOF) && len(c.open) > 0:
			return errXML("Element " + c.open[len(c.open)-1].Local + " does not end.")
		case errors.Is(err, io.EOF) && c.document && c.roots != 1:
			return errXML("A document has one root element, and no text outside it.")
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return errXML(err.Error())
		}
		if err := c.add(token); err != nil {
			return err
		}
	}
}

// xmlCheck checks what encoding/xml does not.
type xmlCheck struct {
	open     []xml.Name
	roots    int // elements and texts outside all elements
	document bool
}

func (c *xmlCheck) add(token xml.Token) error {
	switch t := token.(type) {
	case xml.StartElement:
		if len(c.open) == 0 {
			c.roots++
		}
		if c.open = append(c.open, t.Name); len(c.open) > maxXMLDepth {
			return errXML("Elements are nested too deeply.")
		}
		seen := map[xml.Name]bool{}
		for _, a := range t.Attr {
			if seen[a.Name] {
				return errXML("Attribute " + a.Name.Local + " is given twice.")
			}
			seen[a.Name] = true
		}
	case xml.EndElement:
		if len(c.open) == 0 || c.open[len(c.open)-1] != t.Name {
			return errXML("The end of element " + t.Name.Local + " does not match its start.")
		}
		c.open = c.open[:len(c.open)-1]
	case xml.CharData:
		if len(c.open) == 0 && len(bytes.TrimSpace(t)) > 0 {
			c.roots += 2 // text is never the one root
		}
	case xml.ProcInst:
		if strings.EqualFold(t.Target, "xml") {
			return errXML("The XML declaration is malformed, or not at the start.")
		}
	case xml.Directive:
		if c.document || c.roots > 0 || !bytes.HasPrefix(t, []byte("DOCTYPE")) {
			return errXML("Only one DOCTYPE may come before the root element.")
		}
		if bytes.ContainsRune(t, '[') {
			return pgerror.New(pgerrcode.FeatureNotSupported, "XML with declarations in its DOCTYPE is not supported")
		}
		c.document = true
	}
	return nil
}

func errXML(detail string) error {
	return pgerror.New(pgerrcode.InvalidXMLContent, "invalid XML content").WithDetail("%s", detail)
}
