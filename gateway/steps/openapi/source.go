package openapi

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
)

// source is a document with indexes, so that merging never searches it. It is immutable.
type source struct {
	document
	bytes      int    // as fetched
	values     int    // see userinput.CountValues; aliases count as what they stand for
	base       string // the path of its first server
	operations []operation
	tags       map[string]any      // by name
	children   map[string][]string // for a reference, the names of the schemas that have it in allOf
}

// operation is an operation with the item of its path.
type operation struct {
	method, base, path string
	object, item       object
}

var methods = []string{"get", "put", "post", "delete", "options", "head", "patch", "trace"}

// maxURL is the limit of a server's URL, in bytes. The gateway accepts no longer target.
const maxURL = 8 << 10

// newSource parses and indexes a document.
func newSource(data []byte) (*source, error) {
	d, err := parse(data)
	if err != nil {
		return nil, err
	}
	written, _ := userinput.CountValues(data)
	s := &source{document: d, bytes: len(data), values: max(written, countValues(object(d))), tags: map[string]any{}, children: map[string][]string{}}
	for _, tag := range asList(d["tags"]) {
		if name := asText(asObject(tag)["name"]); s.tags[name] == nil {
			s.tags[name] = tag
		}
	}
	for name, schema := range asObject(d.lookUp(componentsRef + "schemas")) {
		for _, parent := range asList(asObject(schema)["allOf"]) {
			if ref := asText(asObject(parent)["$ref"]); ref != "" {
				s.children[ref] = append(s.children[ref], name)
			}
		}
	}
	return s, s.listOperations()
}

func (s *source) listOperations() (err error) {
	s.base, err = basePath("", s.document)
	if err != nil {
		return err
	}
	left := s.allowance()
	for path, value := range xslices.ByKey(asObject(s.document["paths"])) {
		item := s.resolve(value)
		for _, method := range methods {
			o := asObject(item[method])
			if o == nil || !strings.HasPrefix(path, "/") {
				continue
			}
			base, err := basePath(s.base, o, item)
			if err != nil {
				return err
			}
			if left -= entrySize + len(base) + len(path) + sizeOf([]any{o["servers"], item["servers"]}, 0); left < 0 {
				return errTooLarge(s.allowance())
			}
			s.operations = append(s.operations, operation{method, base, path, o, item})
		}
	}
	return nil
}

var serverVariable = regexp.MustCompile(`\{[^{}]*\}`)

// basePath returns the path in the URL of the first server of the first object that has servers, or else inherited.
func basePath(inherited string, objects ...object) (string, error) {
	for _, o := range objects {
		servers := asList(o["servers"])
		if len(servers) == 0 {
			continue
		}
		server := asObject(servers[0])
		size := len(asText(server["url"]))
		address := serverVariable.ReplaceAllStringFunc(asText(server["url"]), func(name string) string {
			variable, known := asObject(server["variables"])[name[1:len(name)-1]]
			value := asText(asObject(variable)["default"])
			if size += len(value); !known || size > maxURL {
				return name
			}
			return value
		})
		if size > maxURL {
			return "", fmt.Errorf("the URL of a server is longer than the limit of %d bytes", maxURL)
		}
		if u, err := url.Parse(address); err == nil {
			return strings.TrimSuffix((&url.URL{Path: "/"}).ResolveReference(u).EscapedPath(), "/"), nil
		}
	}
	return inherited, nil
}
