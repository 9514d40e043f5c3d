package replay

import (
	"bytes"
	"encoding/hex"
	"hash/maphash"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/mask"
)

const (
	maxLine   = 256 // bytes of the method and the URL
	maxFields = 40
)

// request is a recorded request. It has no pointers, so the garbage collector doesn't scan the sample.
type request struct {
	at    int64  // Unix nanoseconds
	key   uint32 // hash of line
	names uint32 // hash of the names of fields

	line      [maxLine]byte // "GET https://host/path", without the query
	length    int
	client    [16]byte // zero: unknown
	listener  uint32   // hash of the name of a named listener; 0 for a default one
	fields    [maxFields]field
	count     int
	truncated bool // the request had more than maxFields fields
}

// field is a header, a query parameter or a cookie. It contains only hashes, because any of them can be a secret.
type field struct{ name, value uint32 }

// kind separates the names of headers, query parameters and cookies.
type kind uint32

const (
	header kind = iota
	parameter
	cookie
)

// seed is random, and never leaves the process.
var seed = maphash.MakeSeed()

func hash(text []byte) uint32 { return uint32(maphash.Bytes(seed, text)) }

func hashListener(name string) uint32 { return uint32(maphash.String(seed, name)) | 1 }

// hashName returns the hash of a field's name. Names of headers are not case-sensitive.
func hashName(k kind, name []byte) uint32 {
	if k != header {
		return hash(name) + uint32(k)
	}
	var buffer [64]byte
	lower := buffer[:copy(buffer[:], name)]
	for i := range lower {
		lower[i] |= 0x20
	}
	return hash(lower)
}

// hashDecoded returns the hash of a query's name or value after decoding it.
func hashDecoded(raw []byte) uint32 {
	var h maphash.Hash
	h.SetSeed(seed)
	for i := 0; i < len(raw); i++ {
		c := [1]byte{raw[i]}
		if c[0] == '+' {
			c[0] = ' '
		} else if c[0] == '%' && i+2 < len(raw) {
			if _, err := hex.Decode(c[:], raw[i+1:i+3]); err == nil {
				i += 2
			}
		}
		h.WriteByte(c[0])
	}
	return uint32(h.Sum64())
}

func (r *request) expired(now int64) bool { return time.Duration(now-r.at) > maxAge }

// read fills r from an exchange. It returns false if the target is not a path, or if the URL is too long.
func (r *request) read(x *exchange.Exchange, target []byte, pattern string) bool {
	req := &x.Request
	path, query, _ := bytes.Cut(target, []byte("?"))
	if len(path) == 0 || path[0] != '/' || len(req.Method)+len(" ://")+len(req.Scheme)+len(req.Authority)+len(path) > maxLine {
		return false
	}
	line := append(append(r.line[:0], req.Method...), ' ')
	if len(req.Authority) > 0 {
		line = append(append(append(line, req.Scheme...), "://"...), req.Authority...)
	}
	line = append(line, path...)
	maskPath(line[len(line)-len(path):], pattern)
	r.at, r.key, r.length, r.client = x.Started.UnixNano(), hash(line), len(line), req.Client.As16()
	if name := req.Listener; name != "" && !spec.ListenerName(name).IsDefault() {
		r.listener = hashListener(name)
		r.key += r.listener
	}
	r.readHeaders(req)
	r.readQuery(query)
	r.readCookies(req.Fields)
	return true
}

// maskPath overwrites path parameters, as in /cart;session=1, and the segments that look like tokens. It keeps the
// segments that the route's pattern contains, because the route would not match without them.
func maskPath(path []byte, pattern string) {
	for len(path) > 0 {
		var segment []byte
		segment, path, _ = bytes.Cut(path, []byte("/"))
		name, parameters, _ := bytes.Cut(segment, []byte(";"))
		isToken := mask.IsToken(name)
		if !isToken && len(parameters) == 0 || contains(pattern, segment) {
			continue
		}
		if isToken {
			mask.Overwrite(name)
		}
		mask.Overwrite(parameters)
	}
}

// contains is like strings.Contains, but ignores case and doesn't allocate.
func contains(text string, part []byte) bool {
	for ; len(text) >= len(part); text = text[1:] {
		if exchange.EqualName(part, text[:len(part)]) {
			return true
		}
	}
	return false
}

// tenantField is the name under which Request.TenantHeader is recorded. No header has this name.
var tenantField = hashName(header, []byte(":tenant"))

// isAuthorization reports whether a header can contain a password. Not even the hash of its value is recorded.
func isAuthorization(name []byte) bool { return exchange.EqualName(name, "Authorization") }

func (r *request) readHeaders(req *exchange.Request) {
	if req.TenantHeader != nil {
		r.add(tenantField, hash(req.TenantHeader))
	}
	for _, f := range req.Withheld {
		r.add(hashName(header, f.Name), hash(f.Value))
	}
	for _, f := range req.Fields {
		if isAuthorization(f.Name) {
			f.Value = nil
		}
		r.add(hashName(header, f.Name), hash(f.Value))
	}
}

func (r *request) readQuery(query []byte) {
	for len(query) > 0 && !r.truncated {
		var pair []byte
		pair, query, _ = bytes.Cut(query, []byte("&"))
		name, value, _ := bytes.Cut(pair, []byte("="))
		r.add(hashDecoded(name)+uint32(parameter), hashDecoded(value))
	}
}

func (r *request) readCookies(fields exchange.Fields) {
	for line := range fields.Values("Cookie") {
		for len(line) > 0 && !r.truncated {
			var pair []byte
			pair, line, _ = bytes.Cut(line, []byte(";"))
			if name, value, ok := bytes.Cut(bytes.TrimSpace(pair), []byte("=")); ok {
				r.add(hashName(cookie, name), hash(value))
			}
		}
	}
}

func (r *request) add(name, value uint32) {
	if r.count == maxFields {
		r.truncated = true
		return
	}
	r.fields[r.count] = field{name, value}
	r.count++
	r.names += name
}
