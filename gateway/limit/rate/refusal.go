package rate

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// refusal responds to requests that exceed a limit.
type refusal struct {
	name   string
	rule   string // description of the limit, for error messages
	policy []byte // value of RateLimit-Policy
}

func newRefusal(name string, r Rule) refusal {
	rule := fmt.Sprintf("%d requests in %s", r.Limit, spec.Duration(r.Window))
	if r.Burst > 0 {
		rule += fmt.Sprintf(", %d at once", r.Burst)
	}
	return refusal{name, rule, fmt.Appendf(nil, "%q;q=%d;w=%d", name, r.Limit, wholeSeconds(r.Window))}
}

// wholeSeconds rounds up, so that a client that keeps to the result is admitted.
func wholeSeconds(d time.Duration) int64 { return max(int64((d+time.Second-1)/time.Second), 1) }

// admits responds with 429 if a request exceeds the limit. result describes the state of its caller.
func (r *refusal) admits(x *exchange.Exchange, result Result) bool {
	if x.DryRun != nil {
		x.DryRun.Note(fmt.Sprintf("%d more now; the limit %s is %s", result.Remaining, r.name, r.rule))
	}
	if !result.OK {
		x.Fail(r.problem(result.Reset))
	}
	return result.OK
}

// problem returns a response with the status 429 (RFC 6585). Its RateLimit fields follow
// draft-ietf-httpapi-ratelimit-headers-10.
func (r *refusal) problem(reset time.Duration) exchange.Problem {
	seconds := strconv.FormatInt(wholeSeconds(reset), 10)
	return errcode.RateLimited.Problem("Too many requests. The limit is "+r.rule+".",
		exchange.Fields{
			{Name: []byte("Retry-After"), Value: []byte(seconds)},
			{Name: []byte("RateLimit-Policy"), Value: r.policy},
			{Name: []byte("RateLimit"), Value: []byte(strconv.Quote(r.name) + ";r=0;t=" + seconds)},
		}...)
}

// under reports whether the path of a target is prefix or below it. The case is ignored. Paths that could lead elsewhere
// after they are normalized, such as /.well-known/../api, are not below it.
func under(target []byte, prefix string) bool {
	if len(target) < len(prefix) || !strings.EqualFold(string(target[:len(prefix)]), prefix) {
		return false
	}
	if len(target) > len(prefix) && strings.IndexByte("/?", target[len(prefix)]) < 0 && !strings.HasSuffix(prefix, "/") {
		return false
	}
	path, _, _ := bytes.Cut(target, []byte("?"))
	return !climbs(path)
}

// climbs reports whether a path contains .. or an escaped dot, slash or backslash.
func climbs(path []byte) bool {
	if bytes.Contains(path, []byte("..")) || bytes.IndexByte(path, '\\') >= 0 {
		return true
	}
	for {
		at := bytes.IndexByte(path, '%')
		if at < 0 || len(path) < at+3 {
			return false
		}
		switch string(bytes.ToLower(path[at+1 : at+3])) {
		case "2e", "2f", "5c":
			return true
		}
		path = path[at+3:]
	}
}
