package httpcache

import (
	"bytes"
	"iter"
	"slices"
	"strings"
	"unicode"

	"grapevine/gateway/exchange"
)

// cookiesOf yields the name and the whole text of each cookie in a line of Cookie.
func cookiesOf(line []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, cookie []byte) bool) {
		for cookie := range bytes.SplitSeq(line, []byte(";")) {
			cookie = bytes.TrimSpace(cookie)
			name, _, _ := bytes.Cut(cookie, []byte("="))
			if len(cookie) > 0 && !yield(name, cookie) {
				return
			}
		}
	}
}

// appendCookies appends the cookies that count to a key.
func appendCookies(k []byte, fields exchange.Fields, counts func(name, cookie []byte) bool) []byte {
	for line := range fields.Values("Cookie") {
		for name, cookie := range cookiesOf(line) {
			if counts(name, cookie) {
				k = append(append(append(k, "cookie:"...), cookie...), '\n')
			}
		}
	}
	return k
}

func (p *Policy) keysCookie(name []byte) bool {
	return slices.ContainsFunc(p.spec.Cookies, func(keyed string) bool { return keyed == string(name) })
}

// mayBeKeyed reports whether a backend may find a cookie of the key in this one. Backends differ in what separates
// cookies, and in how they compare names. Otherwise one client could use another spelling to change the response for all.
func (p *Policy) mayBeKeyed(_, cookie []byte) bool {
	for part := range bytes.FieldsFuncSeq(cookie, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }) {
		name, _, _ := bytes.Cut(part, []byte("="))
		if slices.ContainsFunc(p.spec.Cookies, func(keyed string) bool { return exchange.SameField(name, keyed) }) {
			return true
		}
	}
	return false
}

func (p *Policy) ignoresCookie(name []byte) bool {
	return !p.keysCookie(name) && slices.ContainsFunc(p.spec.IgnoreCookies, func(pattern string) bool {
		prefix, open := strings.CutSuffix(pattern, "*")
		return string(name) == prefix || (open && len(name) > len(prefix) && string(name[:len(prefix)]) == prefix)
	})
}

// cookiesIdentify reports whether a cookie may be a credential that the backend doesn't get.
func (p *Policy) cookiesIdentify() bool { return p.Identifies || len(p.Sessions) > 0 }

// isSession reports whether a cookie may be a part of a session. Its name can have a prefix and a number.
func (p *Policy) isSession(name []byte) bool {
	return slices.ContainsFunc(p.Sessions, func(session []byte) bool { return bytes.Contains(name, session) })
}

// removeCookies removes the ignored cookies from a request, except those that choose its destination.
func (p *Policy) removeCookies(x *exchange.Exchange) {
	cluster := p.Cluster(x)
	fields := x.Request.Fields
	affinity := cluster.AffinityCookie()
	hashed, hashes := strings.CutPrefix(string(cluster.Planned.Policy.HashOn), "cookie:")
	choosesDestination := func(name []byte) bool {
		return (affinity != "" && string(name) == affinity) || (hashes && string(name) == hashed)
	}
	for i := range fields {
		if !exchange.EqualName(fields[i].Name, "Cookie") {
			continue
		}
		kept := x.Scratch()
		separator := ""
		for name, cookie := range cookiesOf(fields[i].Value) {
			if !p.ignoresCookie(name) || choosesDestination(name) {
				kept = append(append(kept, separator...), cookie...)
				separator = "; "
			}
		}
		fields[i].Value = x.Keep(kept)
	}
	x.Request.Fields = slices.DeleteFunc(fields, func(f exchange.Field) bool { return len(f.Value) == 0 && exchange.EqualName(f.Name, "Cookie") })
}
