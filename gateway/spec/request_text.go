package spec

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/spec/syntax"
	"grapevine/internal/base/xslices"
)

// RequestText is a text with placeholders for parts of a request, such as "{scheme}://{host}". {{ stands for {.
type RequestText string

// RequestPiece is a part of a RequestText.
type RequestPiece struct {
	// Placeholder is "" for literal text. Otherwise it is the word before the colon, if there is one.
	Placeholder string
	// Text is the literal text, or the name after the colon.
	Text string
}

var plainPlaceholders = []string{"client", "scheme", "host", "port", "method", "uri", "path", "query", "correlationId", "caller"}

// These limits bound the work for a request.
const (
	maxPlaceholders     = 16
	maxRequestTexts     = 32
	maxReplacedLocation = 16
)

// UnmarshalText checks the text and its placeholders.
func (t *RequestText) UnmarshalText(text []byte) error {
	if err := new(HeaderValue).UnmarshalText(text); err != nil {
		return err
	}
	if _, err := RequestText(text).parse(); err != nil {
		return err
	}
	*t = RequestText(text)
	return nil
}

func (RequestText) pattern() string { return HeaderValue("").pattern() }

// Pieces returns the parts of a valid text.
func (t RequestText) Pieces() []RequestPiece {
	pieces, _ := t.parse()
	return pieces
}

func (t RequestText) parse() (pieces []RequestPiece, err error) {
	var literal strings.Builder
	endLiteral := func() {
		if literal.Len() > 0 {
			pieces = append(pieces, RequestPiece{Text: literal.String()})
			literal.Reset()
		}
	}
	for rest, count := string(t), 0; ; {
		before, after, opens := strings.Cut(rest, "{")
		literal.WriteString(before)
		if !opens {
			endLiteral()
			return pieces, nil
		}
		if strings.HasPrefix(after, "{") {
			literal.WriteByte('{')
			rest = after[1:]
			continue
		}
		inside, after, closes := strings.Cut(after, "}")
		word, name, _ := strings.Cut(inside, ":")
		known := slices.Contains(plainPlaceholders, inside) || word == "param" && isParameterName(name) || word == "header" && tokenSyntax.MatchString(name)
		count++
		switch {
		case !closes:
			return nil, fmt.Errorf("{%s lacks its }; write {{ for a brace", syntax.Shorten(inside))
		case !known:
			return nil, fmt.Errorf("{%s} is not one of {%s}, {param:NAME} and {header:NAME}; write {{ for a brace",
				syntax.Shorten(inside), strings.Join(plainPlaceholders, "}, {"))
		case word == "header" && isHopHeader(name):
			return nil, fmt.Errorf("header %s belongs to the connection: it never reaches a route", name)
		case count > maxPlaceholders:
			return nil, fmt.Errorf("has more than %d placeholders", maxPlaceholders)
		}
		endLiteral()
		pieces, rest = append(pieces, RequestPiece{word, name}), after
	}
}

// secrets returns the references in the literal text.
func (t RequestText) secrets() (refs []SecretRef) {
	for _, p := range t.Pieces() {
		if p.Placeholder == "" {
			refs = append(refs, HeaderValue(p.Text).secrets()...)
		}
	}
	return refs
}

// Replacement replaces the beginning of a URL.
type Replacement struct {
	From RequestText `json:"from" owner:"none" required:"true" doc:"the beginning, such as http://10.0.0.5:3000/; it may have the placeholders of fromRequest"`
	To   RequestText `json:"to" owner:"none" required:"true" doc:"what replaces it, such as /shop/ or https://{host}/"`
}

// checkRequestTexts checks the headers of one field.
func checkRequestTexts(c *checks, field string, texts map[HeaderName]RequestText) {
	c.limit(field, len(texts), maxRequestTexts, "headers")
	seen := map[string]HeaderName{}
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		at := field + "." + string(name)
		checkHeader(c, at, name)
		if first, again := seen[cgiName(name)]; again {
			c.fault(at, "is the same header as %s to some backends: give one of them", first)
		}
		if isVia(string(name)) || isAttempt(string(name)) {
			c.fault(at, "only the gateway may set it")
		}
		seen[cgiName(name)] = name
	}
}

// checkFromRequest refuses a header that another change would replace.
func (h *HeaderChanges) checkFromRequest(c *checks) {
	checkRequestTexts(c, "fromRequest", h.FromRequest)
	others := map[string]bool{}
	for _, name := range slices.AppendSeq(slices.Clone(h.Remove), maps.Keys(h.Set)) {
		others[cgiName(name)] = true
	}
	for name, text := range h.FromRequest {
		switch at := "fromRequest." + string(name); {
		case c.failed(at):
		case others[cgiName(name)]:
			c.fault(at, "is also in set or remove: keep one of them")
		case isHost(string(name)) && text.secrets() != nil:
			c.fault(at, "can't contain a secret")
		}
	}
}

// checkPlaceholders checks the placeholders that depend on other fields of the route.
func (r *Route) checkPlaceholders(c *checks) {
	parameters := r.Path.parameters()
	check := func(field string, text RequestText, inKey bool) {
		for _, p := range text.Pieces() {
			switch {
			case p.Placeholder == "param" && !slices.Contains(parameters, p.Text) && !c.failed("path") && !c.failed(field) && !c.isSettings(r):
				c.fault(field, "{param:%s} is not a parameter of %s", p.Text, parametersOf(r.Path, parameters))
			case inKey && (p.Placeholder == "client" || p.Placeholder == "correlationId"):
				c.notice(field, "is a part of the cache's key, so requests with another {%s} don't share a response", p.Placeholder)
			}
		}
	}
	checkAll := func(field string, texts map[HeaderName]RequestText, inKey bool) {
		for name, text := range xslices.ByKey(texts) {
			check(field+"."+string(name), text, inKey)
		}
	}
	if r.ForwardAuth != nil {
		checkAll("forwardAuth.fromRequest", r.ForwardAuth.FromRequest, false)
	}
	c.limit("replaceLocation", len(r.ReplaceLocation), maxReplacedLocation, "entries")
	for i, each := range r.ReplaceLocation {
		check(fmt.Sprintf("replaceLocation[%d].from", i), each.From, false)
		check(fmt.Sprintf("replaceLocation[%d].to", i), each.To, false)
	}
	if r.Changes == nil {
		return
	}
	if r.Changes.Request != nil {
		checkAll("transforms.request.fromRequest", r.Changes.Request.FromRequest, r.Cache.IsEnabled())
	}
	if r.Changes.Response != nil {
		checkAll("transforms.response.fromRequest", r.Changes.Response.FromRequest, false)
	}
}
