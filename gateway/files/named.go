package files

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/dirgate"
)

// Named sends the files that the responses of a route's backend name.
type Named struct {
	header      string
	directories []namedDirectory // the longest prefix first
}

type namedDirectory struct {
	*Files
	prefix spec.Prefix
}

// NewNamed returns the files of a route's sendFile, or nil if s is nil. locate is as for New.
func NewNamed(s *spec.SendFile, locate func(path string) Location) *Named {
	if s == nil {
		return nil
	}
	n := &Named{header: s.HeaderName()}
	for _, prefix := range slices.Backward(slices.Sorted(maps.Keys(s.Directories))) {
		f := &Files{at: locate(s.Directories[prefix]), remove: len(spec.Path(prefix).Template().Segments), cacheControl: []byte(noCache)}
		f.gate = dirgate.For(f.at.Path)
		n.directories = append(n.directories, namedDirectory{f, prefix})
	}
	return n
}

// InterimStep returns the step that removes the header from informational responses, or the zero Step if n is nil. It
// must precede the one that forwards.
func (n *Named) InterimStep() exchange.Step {
	if n == nil {
		return exchange.Step{}
	}
	return exchange.Step{Request: func(x *exchange.Exchange) bool {
		if relay := x.Interim; relay != nil {
			x.Interim = func(status int, fields exchange.Fields) {
				fields.Del(n.header)
				relay(status, fields)
			}
		}
		return true
	}}
}

// withoutTrailer is a body that removes a trailer from its response.
type withoutTrailer struct {
	io.ReadCloser
	response *exchange.Response
	name     string
}

func (b *withoutTrailer) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err == io.EOF {
		b.response.Trailers.Del(b.name)
	}
	return n, err
}

// Step returns the step that replaces a response with the file that it names, or the zero Step if n is nil. The step
// responds with 404 unless the backend that has named the file is trusted.
func (n *Named) Step(trusted func(*exchange.Exchange) bool) exchange.Step {
	if n == nil {
		return exchange.Step{}
	}
	return exchange.Step{Name: "named file", Response: func(x *exchange.Exchange) { n.replace(x, trusted) }}
}

// ofTheBody are the fields of the backend's response that don't apply to the file.
var ofTheBody = []string{
	"Accept-Ranges", "Content-Digest", "Content-Encoding", "Content-MD5", "Content-Range", "Content-Type", "Digest", "ETag", "Last-Modified", "Repr-Digest",
}

func (n *Named) replace(x *exchange.Exchange, trusted func(*exchange.Exchange) bool) {
	r := &x.Response
	target := bytes.Clone(r.Fields.Get(n.header))
	r.Fields.Del(n.header)
	if len(target) == 0 && r.Body != nil && (r.ContentLength < 0 || len(r.Trailers) > 0) {
		r.Trailers.Del(n.header)
		r.Body = &withoutTrailer{r.Body, r, n.header}
	}
	if len(target) == 0 || x.Reason != "" || r.Tunnel != nil {
		return
	}
	if !trusted(x) {
		fail(x, errNotTrusted)
		return
	}
	var kept exchange.Fields
	for _, f := range r.Fields {
		if !slices.ContainsFunc(ofTheBody, func(name string) bool { return exchange.EqualName(f.Name, name) }) {
			kept.Append(bytes.Clone(f.Name), bytes.Clone(f.Value)) // their memory belongs to the body, which is closed below
		}
	}
	exchange.WillBlock(x.Context())
	f, path, err := n.directoryOf(target)
	if err != nil {
		fail(x, err)
		return
	}
	mediaType := string(r.Fields.Get("Content-Type"))
	x.DropResponse() // the backend doesn't wait for the directory
	if !f.enter(x) {
		return
	}
	defer f.gate.Leave()
	found, err := f.openNamed(path)
	if err != nil {
		fail(x, err)
		return
	}
	found.mediaType = mediaType
	f.respond(x, found)
	if x.Reason != "" {
		return
	}
	if kept.Has("Cache-Control") || kept.Has("Expires") {
		r.Fields.Del("Cache-Control")
	}
	r.Fields = append(r.Fields, kept...)
}

// directoryOf returns the directory for the value of the header, and its canonical path.
func (n *Named) directoryOf(target []byte) (*Files, []byte, error) {
	target, _, _ = bytes.Cut(target, []byte("?"))
	path, err := routing.Canonical(target)
	i := slices.IndexFunc(n.directories, func(d namedDirectory) bool {
		return bytes.HasPrefix(path.Canonical, []byte(strings.TrimSuffix(string(d.prefix), "/")+"/"))
	})
	if i < 0 || path.Marks&routing.DotSegment != 0 {
		return nil, nil, cmp.Or(err, errNotNamed)
	}
	return n.directories[i].Files, path.Canonical, nil
}

func (f *Files) openNamed(path []byte) (found content, err error) {
	root, err := f.at.directory()
	if err != nil {
		return found, err
	}
	defer root.Close()
	found, _, err = f.find(root, path)
	return found, err
}

var (
	errNotNamed   = errors.New("the backend names a path that is not below one of sendFile.directories")
	errNotTrusted = errors.New("a tenant's cluster or an announced instance names a file, which sendFile.allowFrom doesn't allow")
)

// Lint returns a fault for each directory that can't be opened on this node. n may be nil.
func (n *Named) Lint() (faults []spec.Fault) {
	if n == nil {
		return nil
	}
	for _, d := range n.directories {
		if fault := d.Lint(); fault != nil {
			fault.Field = "directories." + string(d.prefix)
			faults = append(faults, *fault)
		}
	}
	return faults
}
