// Package errorpages replaces the bodies of error responses with HTML pages if the client is a browser. Other clients
// still get the problem documents of the gateway.
package errorpages

import (
	"bytes"
	"cmp"
	"html"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"grapevine/gateway/exchange"
	"grapevine/gateway/files"
	"grapevine/gateway/spec"
	"grapevine/internal/base/dirgate"
)

// Pages contains the error pages of a route, or of all routes. A nil Pages replaces nothing.
type Pages struct {
	pages    map[spec.StatusClass]*page
	backends bool
	forAll   bool
	detail   bool
	logger   *slog.Logger
}

type page struct {
	html string         // the page itself; "": the page is in file
	file files.Location // file with the page; the gateway reads it for each error, so that changes need no reload
	gate *dirgate.Gate  // of file
	// missing is set while the file can't be read, so that this is logged only once.
	missing atomic.Bool
}

// New returns the pages for s, or nil if s is nil or disabled. locate converts the path of a file to a Location.
func New(s *spec.ErrorPages, locate func(path string) files.Location, logger *slog.Logger) *Pages {
	if !s.IsEnabled() {
		return nil
	}
	p := &Pages{pages: map[spec.StatusClass]*page{}, backends: s.Backends, forAll: s.ForAll, detail: s.ShowDetail, logger: logger}
	for status, source := range s.Pages {
		p.pages[status] = &page{html: source.HTML}
		if source.HTML == "" {
			p.pages[status].file = locate(source.File)
			p.pages[status].gate = dirgate.For(source.File)
		}
	}
	return p
}

// Step returns the step that replaces the bodies of errors.
func (p *Pages) Step() exchange.Step {
	if p == nil {
		return exchange.Step{}
	}
	return exchange.Step{Name: "error pages", Response: p.respond}
}

func (p *Pages) respond(x *exchange.Exchange) {
	if x.Response.Status < 400 {
		return
	}
	page, status := p.pageFor(x.Response.Status)
	if page == nil || !p.replaces(x) || x.DryRun != nil { // in a dry run, the method Explain describes the page
		return
	}
	if !p.isFor(&x.Request) {
		x.Response.Fields.AddVary("Accept")
		return
	}
	if page.html == "" {
		exchange.WillBlock(x.Context())
	}
	text, err := page.read()
	if err != nil { // the client gets the original error response
		if !page.missing.Swap(true) {
			p.logger.Warn("error page can't be read", "status", status, "file", page.file.Path, "err", files.Reason(page.file.Path, err))
		}
		return
	}
	page.missing.Store(false)
	values := []string{"{status}", status, "{correlationId}", html.EscapeString(x.CorrelationID)}
	if p.detail {
		values = append(values, "{detail}", html.EscapeString(detailOf(x)))
	}
	replace(x, []byte(strings.NewReplacer(values...).Replace(text)))
}

// detailOf returns "" for the response of a backend.
func detailOf(x *exchange.Exchange) string {
	if x.Reason == "" {
		return ""
	}
	return x.Detail
}

func (p *Pages) pageFor(code int) (page *page, status string) {
	status = strconv.Itoa(code)
	if page = p.pages[spec.StatusClass(status)]; page == nil {
		page = p.pages[spec.StatusClass(status[:1]+"xx")]
	}
	return page, status
}

// Explain returns a description of the page that replaces an error of the gateway, for a dry run. It returns "" if no
// page replaces the error.
func (p *Pages) Explain(x *exchange.Exchange, status int) string {
	if p == nil || status < 400 || !p.isFor(&x.Request) {
		return ""
	}
	page, _ := p.pageFor(status)
	if page == nil || x.Response.Status != 0 && string(x.Response.Fields.Get("Content-Type")) != exchange.ProblemType {
		return ""
	}
	switch _, err := page.read(); {
	case err != nil:
		return "the page " + page.file.Path + " can't be read, so the client gets the problem document: " + files.Reason(page.file.Path, err)
	case page.html != "":
		return "the client gets an HTML page"
	}
	return "the client gets the page " + page.file.Path
}

// replaces reports whether an error page replaces the response. Pages replace the problem documents of the gateway and,
// if this is enabled, error responses of backends. They never replace fixed content, such as the response of a route
// during maintenance.
func (p *Pages) replaces(x *exchange.Exchange) bool {
	if x.Reason != "" {
		return string(x.Response.Fields.Get("Content-Type")) == exchange.ProblemType
	}
	return p.backends && (x.Attempts > 0 || x.Response.StoredFrom != "")
}

// isFor reports whether the client of a request gets pages. Clients of gRPC can't read them.
func (p *Pages) isFor(r *exchange.Request) bool {
	if p.forAll {
		return !bytes.HasPrefix(r.Fields.Get("Content-Type"), []byte("application/grpc"))
	}
	return prefersHTML(r)
}

// prefersHTML reports whether the client is a browser that shows a page. Scripts and other programs accept any type, or
// prefer JSON.
func prefersHTML(r *exchange.Request) bool {
	page := r.Fields.Preference("Accept", "text/html")
	return page > 0 && r.Upgrade == "" && page >= r.Fields.Preference("Accept", "application/json") && page >= r.Fields.Preference("Accept", exchange.ProblemType)
}

func (p *page) read() (string, error) {
	if p.html != "" {
		return p.html, nil
	}
	type result struct {
		text string
		err  error
	}
	read, err := dirgate.Do(p.gate, func() result {
		text, err := p.file.Read()
		return result{text, err}
	})
	if err = cmp.Or(err, read.err); err != nil {
		return "", err
	}
	return spec.Text([]byte(read.text))
}

// Lint returns a fault for each page that can't be read on this node. The field of a fault is relative to the field
// errorPages.
func (p *Pages) Lint() (faults []spec.Fault) {
	if p == nil {
		return nil
	}
	for _, status := range slices.Sorted(maps.Keys(p.pages)) {
		page := p.pages[status]
		if _, err := page.read(); err != nil {
			faults = append(faults, spec.Fault{Field: "pages." + string(status) + ".file", Value: page.file.Path, Problem: files.Reason(page.file.Path, err)})
		}
	}
	return faults
}

// contentFields lists the header fields that describe the original body. They are removed together with it.
var contentFields = []string{
	"Accept-Ranges", "Content-Digest", "Content-Disposition", "Content-Encoding", "Content-Language", "Content-Location", "Content-MD5",
	"Content-Range", "Content-Type", "Digest", "ETag", "Last-Modified", "Repr-Digest",
}

// replace replaces the body, and keeps the status and all fields that don't describe the body.
func replace(x *exchange.Exchange, body []byte) {
	r := &x.Response
	fields := make(exchange.Fields, 0, len(r.Fields)+2)
	for _, field := range r.Fields {
		if !slices.ContainsFunc(contentFields, func(name string) bool { return exchange.EqualName(field.Name, name) }) {
			fields = append(fields, exchange.Field{Name: bytes.Clone(field.Name), Value: bytes.Clone(field.Value)}) // the original fields use memory of the old body, which is closed below
		}
	}
	if r.Body != nil {
		r.Body.Close()
	}
	fields.Add("Content-Type", []byte("text/html; charset=utf-8"))
	fields.AddVary("Accept")
	if !fields.Has("Cache-Control") {
		fields.Add("Cache-Control", []byte("no-store")) // the page can contain the correlation id of this request
	}
	r.Fields, r.Trailers, r.Body, r.ContentLength = fields, nil, nil, int64(len(body))
	if x.Request.Method != "HEAD" {
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
}
