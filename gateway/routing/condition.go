package routing

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// This file evaluates conditions: what a rule requires of a request besides host and path, such as a method or a header value.
//
// A condition holds, fails, or is ambiguous. It is ambiguous if the result depends on how a server reads the request. For example, a
// rule requires "X-Role: admin", and a request has both "X-Role: admin" and "X-Role: guest". A backend may use either line, so the
// match ends with an error instead of trying the next rule.

// Conditions are a rule's conditions besides host and path. A nil *Conditions has none.
type Conditions struct {
	Methods []string       // case-sensitive; empty: any
	Clients []netip.Prefix // empty: any, including unknown clients
	Headers []Condition
	Query   []Condition
	// Schedule is nil if the rule is always active.
	Schedule *Schedule
	// Listeners are the listeners on which the rule exists. Empty means the default listeners.
	Listeners []spec.ListenerName
	ending    ending
	excluded  *Trie // see Rule.Exclude; nil for most rules
}

// ending is a rule's condition on the trailing slash of a path.
type ending uint8

const (
	anyEnding    ending = iota
	withoutSlash        // also the path "/"
	withSlash
	asInRegex // checked by Rule.MatchesRegex
)

func endingOf[T ~string | ~[]byte](path T) ending {
	if len(path) > 1 && path[len(path)-1] == '/' {
		return withSlash
	}
	return withoutSlash
}

// Condition is a condition on a header or a query parameter. Exactly one of the fields after Name is set.
type Condition struct {
	Name    string
	Values  []string       // the value must equal one of these
	Present *bool          // whether the header or parameter must be present (true) or absent (false)
	Regex   *regexp.Regexp // anchored
}

// Errors for requests that servers may interpret differently, if a condition depends on it.
var (
	ErrAmbiguousQuery  = errors.New("the query is ambiguous")
	ErrAmbiguousHeader = errors.New("a header is ambiguous")
)

// ambiguity is an error that has the text of the embedded cause, and for errors.Is equals ErrAmbiguousQuery or ErrAmbiguousHeader.
type ambiguity struct {
	error
	is error
}

func (u ambiguity) Is(target error) bool { return target == u.is }

// NewConditions returns the conditions of a route, or nil if it has none.
func NewConditions(r *spec.Route) *Conditions {
	c := Conditions{Headers: newConditions(r.Headers), Query: newConditions(r.Query), Listeners: r.Listeners}
	for _, method := range r.Methods {
		c.Methods = append(c.Methods, string(method))
	}
	for _, client := range r.Clients {
		c.Clients = append(c.Clients, client.Prefix())
	}
	if r.IsScheduled() {
		c.Schedule = &Schedule{r.ActiveFrom.Time, r.ActiveUntil.Time}
	}
	if r.ExactPath {
		if c.ending = endingOf(r.Path); r.PathRegex != "" {
			c.ending = asInRegex
		}
	}
	if c.count() == 0 {
		return nil
	}
	return new(c)
}

// NewMatches converts header or query matches to conditions, for callers that check them outside of a rule.
func NewMatches(matches []spec.Match) []Condition { return newConditions(matches) }

func newConditions(matches []spec.Match) []Condition {
	var all []Condition
	for _, m := range matches {
		c := Condition{Name: m.Name, Values: m.Values, Present: m.Present}
		if m.Value != "" {
			c.Values = []string{m.Value}
		}
		if m.Regex != "" {
			c.Regex = m.Regex.Whole()
		}
		all = append(all, c)
	}
	return all
}

// count returns the number of conditions. The methods count as one, and so do the clients, the schedule, the
// listeners and the trailing slash.
func (c *Conditions) count() int {
	if c == nil {
		return 0
	}
	n := len(c.Headers) + len(c.Query)
	if len(c.Methods) > 0 {
		n++
	}
	if len(c.Clients) > 0 {
		n++
	}
	if c.Schedule != nil {
		n++
	}
	if len(c.Listeners) > 0 {
		n++
	}
	if c.ending != anyEnding {
		n++
	}
	return n
}

// exclusions returns the number of rules whose requests are excluded.
func (c *Conditions) exclusions() int {
	if c == nil || c.excluded == nil {
		return 0
	}
	return c.excluded.size
}

// conditionResult is the result of checking conditions. It identifies the first condition that failed. The zero value means that all
// hold.
type conditionResult struct {
	failed conditionKind
	index  int   // position of the condition in Conditions.Headers or Conditions.Query
	err    error // set if the result is ambiguous, see ErrAmbiguousQuery
}

// conditionKind says which kind of condition has failed.
type conditionKind uint8

const (
	holds conditionKind = iota
	methodFailed
	slashFailed
	isExcluded
	clientFailed
	headerFailed
	queryFailed
	inactive // the schedule is not active, and the other conditions hold or are ambiguous
)

// evaluate checks the conditions, the cheap ones first.
func (c *Conditions) evaluate(r *Request) conditionResult {
	if c == nil {
		return conditionResult{}
	}
	if !c.matchesMethod(r.Method) {
		return conditionResult{failed: methodFailed}
	}
	return c.evaluateRest(r)
}

// evaluateRest checks all conditions that evaluate checks, except the method. c must not be nil.
func (c *Conditions) evaluateRest(r *Request) conditionResult {
	v := c.evaluateRequest(r)
	if c.Schedule != nil && (v.failed == holds || v.err != nil) && !c.Schedule.Active(r.Now()) {
		return conditionResult{failed: inactive}
	}
	return v
}

// evaluateRequest checks the trailing slash, the exclusion, the client's address, the headers and the query.
func (c *Conditions) evaluateRequest(r *Request) conditionResult {
	if (c.ending == withSlash || c.ending == withoutSlash) && c.ending != endingOf(r.Path) {
		return conditionResult{failed: slashFailed}
	}
	if c.excluded != nil && c.excluded.Match(r).Rule != nil {
		return conditionResult{failed: isExcluded}
	}
	if len(c.Clients) > 0 && !c.AdmitsClient(r) {
		return conditionResult{failed: clientFailed}
	}
	for i := range c.Headers {
		if r.Announced != nil && exchange.ListContains(r.Announced, c.Headers[i].Name) {
			if present := c.Headers[i].Present; present != nil && !*present {
				return conditionResult{failed: headerFailed, index: i}
			}
			continue
		}
		switch matches, clear := c.Headers[i].matchesField(r.Fields); {
		case !clear:
			return conditionResult{failed: headerFailed, index: i, err: ambiguity{
				fmt.Errorf("header %s occurs more than once or in two spellings, with different results", c.Headers[i].Name), ErrAmbiguousHeader,
			}}
		case !matches:
			return conditionResult{failed: headerFailed, index: i}
		}
	}
	return c.evaluateQuery(r.Query)
}

// AdmitsClient reports whether the condition on clients holds, or there is none. If only an address in r.Forwarded fails it, that is
// recorded there. c may be nil.
func (c *Conditions) AdmitsClient(r *Request) bool {
	switch {
	case c == nil || len(c.Clients) == 0:
		return true
	case !c.listsClient(r.Client):
		return false
	case !r.Forwarded.Within(c.listsClient):
		r.Forwarded.RefusedBy = "clients"
		return false
	}
	return true
}

func (c *Conditions) listsClient(client netip.Addr) bool {
	return slices.ContainsFunc(c.Clients, func(p netip.Prefix) bool { return p.Contains(client) })
}

func (c *Conditions) matchesMethod(method string) bool {
	return len(c.Methods) == 0 || slices.Contains(c.Methods, method)
}

// matchesField reports whether the condition holds. clear is false if the result depends on how a server reads
// the field. A server may join several lines with ", " (RFC 9110 §5.3) or use only the first or the last one,
// and it may treat "_" in the name as "-" (CGI, RFC 3875 §4.1.18).
func (c *Condition) matchesField(fields exchange.Fields) (matches, clear bool) {
	if value, present, plain := readField(fields, c.Name); plain {
		return c.holdsFor(value, present), true
	}
	return c.matchesLines(fields)
}

// readField returns the value of a header. plain is false if the header has several lines, or if its name is spelled in another way,
// such as X_Role for X-Role.
func readField(fields exchange.Fields, name string) (value []byte, present, plain bool) {
	lines, exact := 0, 0
	for i := range fields {
		switch {
		case exchange.EqualName(fields[i].Name, name):
			exact++
		case !exchange.SameField(fields[i].Name, name):
			continue
		}
		lines++
		value = fields[i].Value
	}
	return value, lines > 0, lines == exact && lines <= 1
}

// TakesField reports whether the condition holds for the headers of a request. clear is false if the result is ambiguous, because it
// depends on how a server reads the header.
func (c *Condition) TakesField(fields exchange.Fields) (matches, clear bool) {
	return c.matchesField(fields)
}

// Holds reports whether the condition holds for a value. present is false if there is none.
func (c *Condition) Holds(value []byte, present bool) bool { return c.holdsFor(value, present) }

// matchesLines implements matchesField for a header with several lines or with different spellings of its name. The result is clear
// only if each single line and the joined lines all give the same result.
func (c *Condition) matchesLines(fields exchange.Fields) (matches, clear bool) {
	value, present := combined(fields, c.Name)
	matches = c.holdsFor(value, present)
	var all []byte
	for i := range fields {
		if !exchange.SameField(fields[i].Name, c.Name) {
			continue
		}
		if c.holdsFor(fields[i].Value, true) != matches {
			return false, false
		}
		if all != nil {
			all = append(all, ", "...)
		}
		all = append(all, fields[i].Value...)
	}
	return matches, c.holdsFor(all, true) == matches
}

func (c *Condition) holdsFor(value []byte, present bool) bool {
	if c.Present != nil {
		return present == *c.Present
	}
	return present && c.matchesValue(value)
}

// combined returns the lines of a header, joined with ", ".
func combined(fields exchange.Fields, name string) (value []byte, present bool) {
	lines := 0
	for line := range fields.Values(name) {
		if lines++; lines == 1 {
			value = line
			continue
		}
		value = append(append(value[:len(value):len(value)], ", "...), line...)
	}
	return value, lines > 0
}

// matchesValue checks the condition for a value that is present.
func (c *Condition) matchesValue(value []byte) bool {
	if c.Regex != nil {
		return c.Regex.Match(value)
	}
	for _, want := range c.Values {
		if string(value) == want {
			return true
		}
	}
	return false
}

// explain returns a text for users that says why r has failed the condition that v identifies.
func (c *Conditions) explain(v conditionResult, r *Request) string {
	if v.err != nil {
		return v.err.Error()
	}
	switch v.failed {
	case methodFailed:
		return fmt.Sprintf("method %s is not %s", r.Method, strings.Join(c.Methods, " or "))
	case slashFailed:
		return "the trailing slash differs, and exactPath is set"
	case isExcluded:
		return "a definition of its service that ranks higher in the election matches too"
	case inactive:
		return c.Schedule.WhyInactive(r.Now())
	case clientFailed:
		if c.listsClient(r.Client) {
			return "client " + r.Forwarded.Explain(r.Client, "clients")
		}
		return c.explainClient(r.Client)
	case headerFailed:
		value, present := combined(r.Fields, c.Headers[v.index].Name)
		return c.Headers[v.index].explain("header", value, present)
	default:
		return c.explainQuery(v.index, r.Query)
	}
}

func (c *Conditions) explainClient(client netip.Addr) string {
	var ranges []string
	for _, p := range c.Clients {
		ranges = append(ranges, p.String())
	}
	if !client.IsValid() {
		return "client is unknown, but must be in " + strings.Join(ranges, " or ")
	}
	return fmt.Sprintf("client %s is not in %s", client, strings.Join(ranges, " or "))
}

// explain returns a text for users that says why a value fails the condition. what names the kind of field, such as "header".
func (c *Condition) explain(what string, value []byte, present bool) string {
	switch {
	case c.Present != nil && !*c.Present:
		return fmt.Sprintf("%s %s must not be present", what, c.Name)
	case !present:
		return fmt.Sprintf("%s %s is missing", what, c.Name)
	case c.Regex != nil:
		return fmt.Sprintf("%s %s is %q and does not match %s", what, c.Name, value, c.Regex)
	default:
		return fmt.Sprintf("%s %s is %q, not %q", what, c.Name, value, c.Values)
	}
}

// implies reports whether d holds for every request for which c holds. It may return false if that is hard to
// determine.
func (c *Conditions) implies(d *Conditions) bool {
	if within := c.withinListeners(d); d == nil || !within {
		return within
	}
	c = cmp.Or(c, &Conditions{})
	return impliesMethods(c.Methods, d.Methods) && impliesClients(c.Clients, d.Clients) && c.Schedule.within(d.Schedule) &&
		(d.ending == anyEnding || d.ending == c.ending) && (d.excluded == nil || d.excluded == c.excluded) &&
		includes(c.Headers, d.Headers, strings.EqualFold) && includes(c.Query, d.Query, func(a, b string) bool { return a == b })
}

// impliesMethods reports whether the list d accepts every method that c accepts. An empty list accepts all methods.
func impliesMethods(c, d []string) bool {
	if len(d) == 0 || len(c) == 0 {
		return len(d) == 0
	}
	return !slices.ContainsFunc(c, func(method string) bool { return !slices.Contains(d, method) })
}

// impliesClients reports whether each address range of c lies within a range of d. An empty list accepts all clients.
func impliesClients(c, d []netip.Prefix) bool {
	if len(d) == 0 || len(c) == 0 {
		return len(d) == 0
	}
	return !slices.ContainsFunc(c, func(inner netip.Prefix) bool {
		return !slices.ContainsFunc(d, func(outer netip.Prefix) bool {
			return outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
		})
	})
}

// includes reports whether each condition of d is implied by a condition of c on the same header or query parameter.
func includes(c, d []Condition, sameName func(a, b string) bool) bool {
	for _, want := range d {
		if !slices.ContainsFunc(c, func(has Condition) bool { return sameName(has.Name, want.Name) && has.same(want) }) {
			return false
		}
	}
	return true
}

// same reports whether d holds whenever c holds, ignoring their names. It is not symmetric: "is a" implies "is a or b" and "is
// present", but not the reverse. Regular expressions are compared only by their text.
func (c *Condition) same(d Condition) bool {
	switch {
	case c.Regex != nil && d.Regex != nil:
		return c.Regex.String() == d.Regex.String()
	case c.Present != nil && d.Present != nil:
		return *c.Present == *d.Present
	case d.Present != nil:
		return *d.Present // a compared value is present
	case c.Regex != nil || d.Regex != nil || c.Present != nil:
		return false
	default:
		return !slices.ContainsFunc(c.Values, func(v string) bool { return !slices.Contains(d.Values, v) })
	}
}
