package upstream

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/balance"
)

// affinity keeps clients on their destinations with a cookie. The cookie's value is a keyed hash of the
// destination's address: every node of the cluster computes the same value, and clients can't derive the address
// from it.
type affinity struct {
	cookie string
	names  map[string]int // destination indexes by cookie value
	lines  []cookieLines  // for each destination
	// conditional is set if old browsers get the cookie without SameSite.
	conditional bool
}

// cookieLines has the value of Set-Cookie for http and for https.
type cookieLines struct{ plain, secure []byte }

// affinityName is the length of a cookie value before encoding, in bytes. 96 bits are enough to keep the values
// of all destinations distinct.
const affinityName = 12

// newAffinity returns nil if the cluster has no affinity. Only the cluster's nodes know secret.
func newAffinity(c *Cluster, secret []byte) *affinity {
	policy := c.Planned.Policy.Affinity
	if policy == nil {
		return nil
	}
	a := &affinity{cookie: string(policy.Cookie), names: map[string]int{}, conditional: policy.SameSite == "NoneIfSupported"}
	for i, d := range c.destinations {
		mac := hmac.New(sha256.New, secret)
		fmt.Fprintf(mac, "grapevine affinity\x00%s\x00%s", c.ID, d.address)
		name := base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:affinityName])
		if _, twice := a.names[name]; !twice && !d.isForeign() {
			a.names[name] = i
		}
		a.lines = append(a.lines, newCookieLines(policy, name))
	}
	return a
}

func newCookieLines(policy *spec.Affinity, value string) cookieLines {
	line := string(policy.Cookie) + "=" + value + "; Path=" + string(cmp.Or(policy.Path, "/"))
	if policy.Domain != "" {
		line += "; Domain=" + string(policy.Domain)
	}
	line += "; HttpOnly; SameSite=" + strings.TrimSuffix(cmp.Or(policy.SameSite, "Lax"), "IfSupported")
	if policy.TTL > 0 {
		line += fmt.Sprintf("; Max-Age=%d", max(time.Duration(policy.TTL)/time.Second, 1))
	}
	lines := cookieLines{plain: []byte(line), secure: []byte(line + "; Secure")}
	if policy.Secure {
		lines.plain = lines.secure
	}
	return lines
}

// misreadsNone matches the browsers that drop a cookie with SameSite=None, or treat it as Strict: Chrome 51 to 66, and
// Safari of iOS 12 and macOS 10.14.
var misreadsNone = regexp.MustCompile(`Chrom(e|ium)/(5[1-9]|6[0-6])\.|CPU (iPhone )?OS 12_|Mac OS X 10_14.*Version/.*Safari/`)

// HasAffinity reports whether the request has the cookie of a destination that keeps its clients.
func (c *Cluster) HasAffinity(x *exchange.Request) bool {
	if c.affinity == nil {
		return false
	}
	i := c.affinity.indexOf(x)
	return i >= 0 && c.destinationSet.Load().sticky[i]
}

// indexOf returns the index of the destination that the request's cookie names, or -1.
func (a *affinity) indexOf(x *exchange.Request) int {
	if value := balance.Cookie(x.Fields, a.cookie); len(value) > 0 {
		if i, known := a.names[string(value)]; known {
			return i
		}
	}
	return -1
}

// setCookie sets the affinity cookie for the destination that responded, unless the client already has this cookie.
// A nil affinity does nothing.
func (a *affinity) setCookie(x *exchange.Exchange, i int) {
	if a == nil || a.indexOf(&x.Request) == i {
		return
	}
	line := a.lines[i].plain
	if x.Request.Scheme == "https" {
		line = a.lines[i].secure
	}
	if a.conditional && misreadsNone.Match(x.Request.Fields.Get("User-Agent")) {
		line = bytes.Replace(line, []byte("; SameSite=None"), nil, 1)
	}
	x.Response.Fields.Add("Set-Cookie", line)
}

// first returns the index of the destination to try first, or -1 if there is none. This is the destination to
// which the client's connection is bound, or the one in its cookie, if it is usable, and otherwise the balancer's choice.
func (c *Cluster) first(l *destinationSet, x *exchange.Request) int {
	if i := c.own(l, x); i >= 0 {
		return i
	}
	return l.pick(l.turn.Local().Add(1)-1, x)
}

// own returns the index of the usable destination that the request's connection or cookie names, or -1.
func (c *Cluster) own(l *destinationSet, x *exchange.Request) int {
	if i := c.boundDestination(l, x); i >= 0 {
		return i
	}
	if c.affinity != nil {
		if i := c.affinity.indexOf(x); i >= 0 && l.sticky[i] {
			return i
		}
	}
	return -1
}
