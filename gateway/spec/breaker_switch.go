package spec

import (
	"reflect"

	"grapevine/gateway/internal/syntax"
)

// A circuit breaker can be written as on or off. It has no field enabled: the word is replaced before the value is
// decoded, so that all releases can read what is stored.

var breakerType = reflect.TypeFor[CircuitBreaker]()

// expandBreaker returns the fields that on stands for, or null for off. It returns any other value unchanged.
func expandBreaker(n *syntax.Tree) *syntax.Tree {
	if !n.IsScalar() {
		return n
	}
	word := n
	if n.Kind == syntax.Series {
		word = n.Items[0]
	}
	on, ok := parseSwitch(word.Text)
	switch {
	case !ok:
		return n
	case !on:
		return &syntax.Tree{Kind: syntax.Null, At: n.At}
	}
	half := &syntax.Tree{Kind: syntax.Number, At: n.At, Text: "0.5"}
	return &syntax.Tree{Kind: syntax.Dict, At: n.At, Entries: []syntax.Entry{{Name: "failureThreshold", At: n.At, Value: half}}}
}

// breakerSwitch decodes a scalar into a *CircuitBreaker.
func (d *decoder) breakerSwitch(n *syntax.Tree, v reflect.Value, path string, f *field) {
	expanded := expandBreaker(n)
	if expanded.IsScalar() {
		d.fault(n, path, "must be on or off, or have fields such as failureThreshold%s", spaceHint(n))
		return
	}
	d.value(expanded, v, path, f)
}

// noticeDefaultThreshold tells the writer of a breaker without a threshold that the default ignores successes.
func noticeDefaultThreshold(c *checks, field string) {
	if c.d.stored {
		return
	}
	c.notice(field, "opens after 10 failures, however many requests succeed: to open it only when half of them fail, "+
		"write circuitBreaker: on, or add failureThreshold: 0.5")
}

// isOff reports whether the value of a breaker is the word off.
func isOff(n *syntax.Tree) bool { return n.Kind != syntax.Null && expandBreaker(n).Kind == syntax.Null }

// switchesBreakerOff reports whether a cluster or the defaults were written with circuitBreaker: off.
func switchesBreakerOff(c *checks) bool { return isOff(findIn(c.n, breakerField)) }

// recordBreakerOff prepares the notice for an off that the defaults would override. Only the decoder sees the word, and
// only its caller knows the defaults.
func (cl *Cluster) recordBreakerOff(c *checks) {
	if cl.usesDefaults() && switchesBreakerOff(c) {
		const problem = "has no effect, because " + DefaultsKey + " gives the cluster a breaker: add useDefaults: false"
		c.d.breakersOff = append(c.d.breakersOff, c.d.note(findIn(c.n, breakerField).At, breakerField, "off", problem))
	}
}
