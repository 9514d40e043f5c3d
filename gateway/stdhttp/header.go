package stdhttp

import (
	"net/http"
	"net/textproto"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
)

// appendHeader appends every line of h. The order of values with the same name is kept. All lines share one allocation.
func appendHeader(f exchange.Fields, h http.Header) exchange.Fields {
	size := 0
	for name, values := range h {
		for _, value := range values {
			size += len(name) + len(value)
		}
	}
	text := make([]byte, 0, size)
	keep := func(s string) []byte {
		text = append(text, s...)
		return slices.Clip(text[len(text)-len(s):])
	}
	for name, values := range h {
		for _, value := range values {
			f.Append(keep(name), keep(value))
		}
	}
	return f
}

// copyFields is like calling h.Add for each field, with two allocations for all of them.
func copyFields(h http.Header, f exchange.Fields) {
	size := 0
	for i := range f {
		size += len(f[i].Name) + len(f[i].Value)
	}
	var text strings.Builder
	text.Grow(size)
	keep := func(b []byte) string {
		text.Write(b)
		return text.String()[text.Len()-len(b):]
	}
	values := make([]string, len(f))
	for i := range f {
		name := textproto.CanonicalMIMEHeaderKey(keep(f[i].Name))
		values[i] = keep(f[i].Value)
		if earlier := h[name]; len(earlier) > 0 {
			h[name] = append(earlier, values[i])
		} else {
			h[name] = values[i : i+1 : i+1]
		}
	}
}

// appendTrailers appends the lines of h that are allowed in trailers.
func appendTrailers(f exchange.Fields, h http.Header) exchange.Fields {
	f = appendHeader(f, h)
	f.DelFunc(func(name []byte) bool { return !exchange.MayTrail(name) })
	return f
}

func appendNames(f exchange.Fields, announced http.Header) exchange.Fields {
	for name := range announced {
		if exchange.MayTrail([]byte(name)) {
			f = append(f, exchange.Field{Name: []byte(name)})
		}
	}
	return f
}
