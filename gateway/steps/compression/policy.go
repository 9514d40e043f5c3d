package compression

import (
	"cmp"
	"net/http"
	"slices"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// Policy holds the compression settings of one or more routes. It is immutable.
type Policy struct {
	algorithms []string // in order of preference
	minSize    int64
	types      []pattern

	request, response exchange.Step
}

var (
	defaultAlgorithms = []string{zstdCoding, gzipCoding}
	defaultTypes      = patternsOf(spec.DefaultCompressedTypes())
)

const defaultMinSize = 1 << 10

// NewPolicy returns the policy of a route, or nil if its responses are not compressed. own contains the settings of the
// route. all is the section gateway/config/compression, and provides the fields that own doesn't set. Both may be nil.
func NewPolicy(own, all *spec.Compression) *Policy {
	decides := cmp.Or(own, all)
	if decides == nil || decides.Enabled != nil && !*decides.Enabled {
		return nil
	}
	p := &Policy{algorithms: defaultAlgorithms, minSize: defaultMinSize, types: defaultTypes}
	for _, s := range []*spec.Compression{all, own} {
		if s == nil {
			continue
		}
		if s.Algorithms != nil {
			p.algorithms = s.Algorithms
		}
		if s.MinSize > 0 {
			p.minSize = int64(s.MinSize)
		}
		if s.Types != nil {
			p.types = patternsOf(s.Types)
		}
	}
	p.request = exchange.Step{Name: "compression", Request: p.readRequest}
	p.response = exchange.Step{Name: "compression", Response: p.respond}
	return p
}

// Request returns the step that chooses the coding for the client, before the route changes the request's header. The
// step also restores the backend's own entity tags in conditional requests. If p is nil, the step only restores entity
// tags, and only for methods other than GET and HEAD.
func (p *Policy) Request() exchange.Step {
	if p == nil {
		return withoutPolicy
	}
	return p.request
}

func (p *Policy) readRequest(x *exchange.Exchange) bool {
	p.negotiate(x)
	restoreTags(x)
	if x.DryRun != nil {
		x.DryRun.Note("coding for this client: " + x.Coding)
	}
	return true
}

// Response returns the step that compresses responses. It is the zero Step if p is nil.
func (p *Policy) Response() exchange.Step {
	if p == nil {
		return exchange.Step{}
	}
	return p.response
}

func (p *Policy) respond(x *exchange.Exchange) {
	r := &x.Response
	if r.Status == http.StatusNotModified {
		p.notModified(x)
		return
	}
	if !p.suits(x) {
		return
	}
	r.Fields.AddVary("Accept-Encoding") // caches must store compressed and original responses separately
	p.negotiate(x)                      // needed if an earlier step has responded, because the step of Request was then skipped
	// A client that requests a range expects bytes of the original body. If it gets the whole body instead, this must
	// also be the original, because the client may combine it with ranges later.
	if x.Coding == identity || r.Status == http.StatusPartialContent || x.Request.Fields.Has("Range") {
		return
	}
	switch {
	case x.Request.Method == http.MethodHead && r.ContentLength < 0: // the length is unknown, so the body of GET may be too small for compression
		if isStrong(r.Fields.Get("ETag")) {
			r.Fields.Del("ETag")
		}
		r.Fields.Del("Accept-Ranges")
		return
	case x.Request.Method == http.MethodHead, x.DryRun != nil:
		r.ContentLength = -1 // the length of the compressed body is unknown
	case !p.compress(x):
		return
	}
	r.Fields.Set("Content-Encoding", codingNames[x.Coding])
	r.Fields.Del("Accept-Ranges") // ranges of the compressed body can't be requested
	r.Fields.Del("Content-MD5")
	markTag(x)
}

// suits reports whether a response is compressed for clients that accept compression.
func (p *Policy) suits(x *exchange.Exchange) bool {
	r := &x.Response
	switch {
	case r.Status < 200 || r.Status == http.StatusNoContent || r.Status == http.StatusResetContent:
		return false
	case r.Body == nil && x.Request.Method != http.MethodHead:
		return false
	}
	return p.suitsContent(r)
}

// suitsContent reports whether the content that the header of r describes is compressed. For a 304, this is the content
// that the client already has.
func (p *Policy) suitsContent(r *exchange.Response) bool {
	if r.Status != http.StatusPartialContent && r.ContentLength >= 0 && r.ContentLength < p.minSize { // a partial response can belong to a large body
		return false
	}
	return p.matchesType(r.Fields.Get("Content-Type")) && !isFixed(r)
}

// isFixed reports whether the body must reach the client unchanged.
func isFixed(r *exchange.Response) bool {
	for coding := range r.Fields.Values("Content-Encoding") {
		if !exchange.EqualName(coding, identity) {
			return true
		}
	}
	for line := range r.Fields.Values("Cache-Control") {
		if exchange.ListContains(line, "no-transform") {
			return true
		}
	}
	return hasDigest(r.Fields) || hasDigest(r.Trailers)
}

func hasDigest(fields exchange.Fields) bool {
	return slices.ContainsFunc(fields, func(f exchange.Field) bool { return isDigest(f.Name) })
}

// isDigest reports whether a field is a digest of the body (RFC 9530). Clients could not verify the digest of a
// compressed body. Content-MD5 does not prevent compression, because it is obsolete and some storage services add it to
// every response. It is removed from compressed responses instead.
func isDigest(name []byte) bool {
	return exchange.EqualName(name, "Content-Digest") || exchange.EqualName(name, "Repr-Digest") || exchange.EqualName(name, "Digest")
}
