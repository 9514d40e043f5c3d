// Package files serves the files below a directory, or a single file. It doesn't list the content of directories. It
// serves no hidden files or directories below a directory, except for /.well-known.
package files

import (
	"bytes"
	"cmp"
	"errors"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
	"grapevine/internal/base/dirgate"
)

// Files serves the files of a route.
type Files struct {
	at     Location
	gate   *dirgate.Gate // of at
	single bool          // the field at is a single file, and not a directory
	remove int           // number of path segments before the name of the file

	index, fallback string
	apiPrefixes     []spec.Prefix
	fallbackForAll  bool
	pageViewsFirst  bool
	cacheControl    []byte
	pageControl     []byte // Cache-Control of the index and the fallback
	precompressed   bool
	headers         *action.Headers
}

// noCache allows browsers to store a file, but makes them check for a newer version before each use.
const noCache = "no-cache"

// forPages returns noCache, with the directives of the other files that keep content out of caches.
func forPages(others spec.HeaderValue) spec.HeaderValue {
	control := noCache
	for directive := range strings.SplitSeq(strings.ToLower(string(others)), ",") {
		if word := strings.TrimSpace(directive); word == "no-store" || word == "private" {
			control += ", " + word
		}
	}
	return spec.HeaderValue(control)
}

// New returns the files of a route, or nil if the route has none. locate converts the path of a file or directory to
// a Location.
func New(r *spec.Route, locate func(path string) Location) *Files {
	return newFiles(r, r.Static, locate)
}

func newFiles(r *spec.Route, s *spec.Static, locate func(path string) Location) *Files {
	if s == nil {
		return nil
	}
	f := &Files{
		at: locate(cmp.Or(s.Directory, s.File)), single: s.File != "",
		index: cmp.Or(s.Index, spec.DefaultIndex), fallback: s.Fallback, apiPrefixes: s.APIPrefixes,
		cacheControl: []byte(cmp.Or(s.CacheControl, noCache)), precompressed: s.Precompressed == nil || *s.Precompressed,
		pageControl: []byte(cmp.Or(s.PageCacheControl, forPages(s.CacheControl))), fallbackForAll: s.FallbackForAll, pageViewsFirst: s.PageViewsFirst,
	}
	f.gate = dirgate.For(f.at.Path)
	if s.NoIndex {
		f.index = ""
	}
	if len(s.Headers) > 0 {
		f.headers = action.NewHeaders(&spec.HeaderChanges{Append: s.Headers})
	}
	if s.APIPrefixes == nil {
		f.apiPrefixes = spec.DefaultAPIPrefixes()
	}
	f.remove = len(s.RemovedFrom(r).Template().Segments)
	return f
}

// Step returns the step that responds with a file, or the zero Step if f is nil.
func (f *Files) Step() exchange.Step {
	if f == nil {
		return exchange.Step{}
	}
	return exchange.Step{Name: "files", Request: func(x *exchange.Exchange) bool {
		f.Serve(x)
		return false
	}}
}

// Serve responds with the requested file, or with an error.
func (f *Files) Serve(x *exchange.Exchange) {
	target, _, _ := bytes.Cut(x.Request.Target, []byte("?"))
	if x.Request.Method != http.MethodGet && x.Request.Method != http.MethodHead {
		if f.fallback != "" && f.isAPI(target) { // a missing endpoint of an API gets 404, and not 405
			fail(x, os.ErrNotExist)
			return
		}
		x.DryRun.GovernedBy("static in gateway/routes/{route}")
		x.Fail(errcode.MethodNotAllowed.Problem("Files accept only GET and HEAD.", exchange.Field{Name: []byte("Allow"), Value: []byte("GET, HEAD")}))
		return
	}
	if !f.enter(x) {
		return
	}
	defer f.gate.Leave()
	if found, ok := f.abort(x, target); ok {
		f.respond(x, found)
		return
	}
	exchange.WillBlock(x.Context())
	if f.single {
		opened, err := f.at.open()
		if err != nil {
			fail(x, err)
			return
		}
		f.respond(x, content{file: opened, name: f.at.Path, cacheControl: f.cacheControl})
		return
	}
	f.serveBelow(x, target)
}

// enter begins an operation on the files, or responds with an error.
func (f *Files) enter(x *exchange.Exchange) bool {
	err := f.gate.Enter(x.Context())
	if err != nil {
		fail(x, err)
	}
	return err == nil
}

// serveBelow responds with a file below the directory.
func (f *Files) serveBelow(x *exchange.Exchange, target []byte) {
	root, err := f.at.directory()
	if err != nil {
		fail(x, err)
		return
	}
	defer root.Close()
	found, isIndex, err := f.find(root, target)
	if err == nil {
		f.remember(root, found, x.Started)
	} else if !isTrouble(err) && f.fallback != "" {
		if !f.fallbackForAll {
			defer varyByPageView(x, target)
		}
		if f.getsFallback(x, target) {
			found = content{name: f.fallback, cacheControl: f.pageControl}
			found.file, err = openBelow(root, f.fallback)
		}
	}
	switch {
	case err != nil:
		fail(x, err)
	case isIndex && lacksSlash(x, target): // relative links in the index need the slash
		found.file.Close()
		action.RedirectToSlash(x)
	default:
		if f.precompressed {
			found.compress(x, func(extension string) (*file, error) { return openBelow(root, found.name+extension) })
		}
		f.respond(x, found)
	}
}

// find opens the requested file, or the index of the requested directory.
func (f *Files) find(root directory, target []byte) (found content, isIndex bool, err error) {
	name, slash, ok := f.name(target)
	if !ok {
		return found, false, os.ErrNotExist
	}
	found = f.contentOf(name)
	if found.file, err = openBelow(root, name); err == nil && slash {
		found.file.Close()
		return found, false, os.ErrNotExist
	}
	if err != errDirectory || f.index == "" {
		return found, false, err
	}
	found = f.indexOf(name)
	found.file, err = openBelow(root, found.name)
	return found, err == nil, err
}

func (f *Files) contentOf(name string) content {
	if path.Base(name) == f.index || name == path.Clean(f.fallback) {
		return content{name: name, cacheControl: f.pageControl}
	}
	return content{name: name, cacheControl: f.cacheControl}
}

func (f *Files) indexOf(directory string) content {
	return content{name: path.Join(directory, f.index), cacheControl: f.pageControl}
}

// lacksSlash reports whether the path of a request doesn't end with a slash, before or after its prefix was removed.
func lacksSlash(x *exchange.Exchange, target []byte) bool {
	return !hasSlash(target) || (len(x.PathPrefix) > 0 && !hasSlash(x.OriginalTarget))
}

// hasSlash reports whether the path of a target ends with a slash.
func hasSlash(target []byte) bool {
	path, _, _ := bytes.Cut(target, []byte("?"))
	return bytes.HasSuffix(path, []byte("/"))
}

func (f *Files) getsFallback(x *exchange.Exchange, target []byte) bool {
	return !f.isAPI(target) && (f.fallbackForAll || isPageView(x, target))
}

func varyByPageView(x *exchange.Exchange, target []byte) {
	x.Response.Fields.AddVary("Accept")
	if path.Ext(string(target)) != "" {
		x.Response.Fields.AddVary("Sec-Fetch-Mode")
	}
}

// isPageView reports whether a browser requests a page, and not a part of a page such as a script. If there is no file
// for the page, the response is the fallback page of a single-page application. Its scripts then handle the path.
func isPageView(x *exchange.Exchange, target []byte) bool {
	if x.Request.Fields.Preference("Accept", "text/html") <= 0 {
		return false
	}
	name := string(target[bytes.LastIndexByte(target, '/')+1:])
	if dot := strings.IndexByte(name, '.'); dot <= 0 {
		return dot < 0 // a hidden file is not a page
	}
	switch string(x.Request.Fields.Get("Sec-Fetch-Mode")) {
	case "navigate":
		return true
	case "", "same-origin": // browsers omit the field over plain HTTP, and a service worker may change it
		return typeOf(name) == unknownType
	}
	return false
}

// isAPI reports whether a path equals an API prefix, or is below an API prefix. It also returns true if the path is
// invalid.
func (f *Files) isAPI(target []byte) bool {
	path, err := routing.Canonical(target)
	return err != nil || slices.ContainsFunc(f.apiPrefixes, func(prefix spec.Prefix) bool {
		rest, below := bytes.CutPrefix(path.Canonical, []byte(prefix))
		return below && (len(rest) == 0 || rest[0] == '/' || prefix == "/")
	})
}

// fail responds to a request for a file that can't be opened.
func fail(x *exchange.Exchange, err error) {
	note(x, Reason("", err))
	p := errcode.FileNotFound.Problem("There is no such file.")
	if isTrouble(err) {
		p = errcode.FileUnavailable.Problem("The file can't be read at the moment.")
	}
	x.Fail(p)
	x.Cause = errors.New(Reason("", err))
}

// note describes the response for "agent routes explain".
func note(x *exchange.Exchange, text string) {
	if x.DryRun != nil {
		x.DryRun.Note(text)
	}
}
