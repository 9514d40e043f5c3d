package login

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/gateway/exchange"
)

const (
	// partSize is the maximum size of a cookie's value. Browsers accept 4096 bytes for the name, the value and, in
	// some of them, the attributes.
	partSize = 3600
	// maxParts is the maximum number of cookies for one session. Many servers accept at most 16 KB for all fields of a
	// request.
	maxParts = 4
)

// cookie is one of the gateway's own cookies in a request.
type cookie struct{ name, value []byte }

type cookies []cookie

func (c cookies) get(name string) []byte {
	for i := range c {
		if string(c[i].name) == name {
			return c[i].value
		}
	}
	return nil
}

// take removes the gateway's own cookies from a request, so that backends can't use them, and returns them.
func (s *settings) take(x *exchange.Exchange) (taken cookies) {
	fields := x.Request.Fields
	for i := range fields {
		if !exchange.EqualName(fields[i].Name, "Cookie") || !s.mayOwn(fields[i].Value) {
			continue
		}
		kept := x.Scratch()
		for pair := range bytes.SplitSeq(fields[i].Value, []byte(";")) {
			pair = bytes.Trim(pair, " \t")
			name, value, _ := bytes.Cut(pair, []byte("="))
			switch {
			case s.owns(name):
				taken = append(taken, cookie{name, value})
			case len(kept) > 0:
				kept = append(append(kept, "; "...), pair...)
			default:
				kept = append(kept, pair...)
			}
		}
		fields[i].Value = x.Keep(kept)
	}
	if len(taken) > 0 {
		x.Request.Fields = slices.DeleteFunc(x.Request.Fields, func(f exchange.Field) bool {
			return len(f.Value) == 0 && exchange.EqualName(f.Name, "Cookie")
		})
	}
	return taken
}

// mayOwn reports whether a Cookie field contains the name of one of the gateway's cookies.
func (s *settings) mayOwn(field []byte) bool {
	for _, p := range s.providers {
		if bytes.Contains(field, []byte(p.Cookie)) {
			return true
		}
	}
	return false
}

// owns reports whether a cookie belongs to the gateway.
func (s *settings) owns(name []byte) bool {
	name = bytes.TrimPrefix(bytes.TrimPrefix(name, []byte(hostPrefix)), []byte(securePrefix))
	for _, p := range s.providers {
		if rest, ok := bytes.CutPrefix(name, []byte(p.Cookie)); ok && (len(rest) == 0 || rest[0] == '.') {
			return true
		}
	}
	return false
}

// Browsers accept cookies with these prefixes only over https, and with hostPrefix only for exactly one host (RFC
// 6265bis §4.1.3). So other hosts of the same domain can't replace them.
const (
	hostPrefix   = "__Host-"
	securePrefix = "__Secure-"
)

// cookieName returns the name of a provider's cookies as a browser has it.
func (p *provider) cookieName(r *exchange.Request) string {
	switch {
	case r.Scheme != "https":
		return string(p.Cookie)
	case p.Domain != "":
		return securePrefix + string(p.Cookie)
	default:
		return hostPrefix + string(p.Cookie)
	}
}

// set sets a cookie in the response. Age 0 deletes it.
func (p *provider) set(x *exchange.Exchange, name, value string, age time.Duration) {
	p.setAt(x, "/", name, value, age)
}

func (p *provider) setAt(x *exchange.Exchange, path, name, value string, age time.Duration) {
	line := fmt.Sprintf("%s=%s; Path=%s; Max-Age=%d; HttpOnly; SameSite=Lax", name, value, path, int64(age.Seconds()))
	if x.Request.Scheme == "https" {
		line += "; Secure"
	}
	if p.Domain != "" && p.covers(x.Request.Authority) {
		line += "; Domain=" + string(p.Domain)
	}
	x.SetCookies = append(x.SetCookies, []byte(line))
}

// covers reports whether a host is in the domain of the cookies. Browsers refuse cookies for other domains.
func (p *provider) covers(authority []byte) bool {
	host, _, _ := strings.Cut(strings.ToLower(string(authority)), ":")
	return host == string(p.Domain) || strings.HasSuffix(host, "."+string(p.Domain))
}

// setSession sets the session's cookies, and deletes those that a longer session had. It returns false if the value is too
// long.
func (p *provider) setSession(x *exchange.Exchange, value string, age time.Duration, had cookies) bool {
	parts := (len(value) + partSize - 1) / partSize
	if parts > maxParts {
		return false
	}
	name := p.cookieName(&x.Request)
	for i := range parts {
		part := value[i*partSize : min((i+1)*partSize, len(value))]
		if i == 0 { // the first part has the number of parts
			part = strconv.Itoa(parts) + part
		}
		p.set(x, partName(name, i), part, age)
	}
	p.deleteParts(x, parts, had)
	return true
}

// deleteParts deletes the session's cookies in the browser, beginning with the part that has the index from.
func (p *provider) deleteParts(x *exchange.Exchange, from int, had cookies) {
	name := p.cookieName(&x.Request)
	for i := from; i < maxParts; i++ {
		if part := partName(name, i); had.get(part) != nil {
			p.set(x, part, "", 0)
		}
	}
}

// session returns the value of the session's cookies, or nil if there is no complete one.
func (p *provider) session(r *exchange.Request, from cookies) []byte {
	name := p.cookieName(r)
	value := from.get(name)
	if len(value) == 0 || value[0] < '1' || value[0] > '0'+maxParts {
		return nil
	}
	parts := int(value[0] - '0')
	value = value[1:]
	for i := 1; i < parts; i++ {
		part := from.get(partName(name, i))
		if part == nil {
			return nil
		}
		value = append(value[:len(value):len(value)], part...)
	}
	return value
}

func partName(name string, i int) string {
	if i == 0 {
		return name
	}
	return name + "." + strconv.Itoa(i)
}

// AddCookies adds the cookies that the login has set to the response. It must run after all changes of cookies and
// Cache-Control. No cache may store such a response, or others would get the session.
func AddCookies(x *exchange.Exchange) {
	if len(x.SetCookies) == 0 {
		return
	}
	for _, line := range x.SetCookies {
		x.Response.Fields.Add("Set-Cookie", line)
	}
	x.Response.Fields.DelFunc(exchange.InstructsCaches)
	forbidCaching(x)
}
