package files

import (
	"bytes"
	"net/http"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// NewFirst returns the files of a route's staticFirst, or nil if it has none. locate is as for New.
func NewFirst(r *spec.Route, locate func(path string) Location) *Files {
	f := newFiles(r, r.StaticFirst, locate)
	if f != nil {
		f.index = r.StaticFirst.Index
	}
	return f
}

// FirstStep returns the step that responds with a file if it exists, or the zero Step if f is nil.
func (f *Files) FirstStep() exchange.Step {
	if f == nil {
		return exchange.Step{}
	}
	return exchange.Step{Name: "files", Request: func(x *exchange.Exchange) bool {
		if !f.Has(x, x.Request.Target) {
			note(x, "no file, so the request is forwarded")
			return true
		}
		f.Serve(x)
		return false
	}}
}

// Has reports whether there is a file, an index or a fallback page for a request with a target. It also returns true if
// the node has trouble with its files, so that the request fails instead of receiving other content.
func (f *Files) Has(x *exchange.Exchange, target []byte) bool {
	if x.Request.Method != http.MethodGet && x.Request.Method != http.MethodHead || x.Request.Upgrade != "" {
		return false
	}
	exchange.WillBlock(x.Context())
	if f.gate.Enter(x.Context()) != nil {
		return true
	}
	defer f.gate.Leave()
	target, _, _ = bytes.Cut(target, []byte("?"))
	opened, err := f.open(target)
	if err == nil {
		opened.Close()
	}
	return err == nil || isTrouble(err) || (f.fallback != "" && f.getsFallback(x, target))
}

// open opens the file or the index for the path of a request.
func (f *Files) open(target []byte) (*file, error) {
	if f.single {
		return f.at.open()
	}
	root, err := f.at.directory()
	if err != nil {
		return nil, err
	}
	defer root.Close()
	found, _, err := f.find(root, target)
	return found.file, err
}
