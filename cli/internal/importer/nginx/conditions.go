package nginx

import (
	"reflect"
	"regexp"
	"slices"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// conditions select requests by more than their paths. A nil list selects all.
type conditions struct {
	hosts   []spec.Host
	methods []spec.Method
	headers []spec.Match
	clients []spec.CIDR
}

// and returns the part of a flow that also meets further conditions. some is false if there is none.
func (f flow) and(more conditions) (_ flow, some bool) {
	if more.hosts != nil {
		if f.when.hosts == nil {
			f.when.hosts = f.site.hosts
		}
		f.when.hosts = importer.Intersect(f.when.hosts, more.hosts, importer.CoversHost)
	}
	f.when.methods = importer.Intersect(f.when.methods, more.methods, func(a, b spec.Method) bool { return a == b })
	f.when.headers, f.when.clients = slices.Concat(f.when.headers, more.headers), slices.Concat(f.when.clients, more.clients)
	f.at.Spend(len(f.when.headers)*directiveWork + len(f.site.hosts))
	return f, (f.when.hosts == nil || len(f.when.hosts) > 0) && (f.when.methods == nil || len(f.when.methods) > 0)
}

// covers reports whether all requests that meet other are known to meet w.
func (w conditions) covers(other conditions) bool {
	return includes(w.hosts, other.hosts) && includes(w.methods, other.methods) && includes(w.clients, other.clients) &&
		(w.headers == nil || reflect.DeepEqual(w.headers, other.headers))
}

func includes[T comparable](list, other []T) bool {
	return list == nil || other != nil && !slices.ContainsFunc(other, func(item T) bool { return !slices.Contains(list, item) })
}

// restrict adds the conditions to a route.
func (w conditions) restrict(r *spec.Route) {
	r.Methods, r.Headers, r.Clients = w.methods, w.headers, w.clients
	if w.hosts != nil {
		r.Hosts = w.hosts
	}
}

// test is the condition of an if. Without when, it holds for all requests, or if it is negated, for none.
type test struct {
	when             *conditions
	negated, isKnown bool
}

var methodList = regexp.MustCompile(`^\^?(?:\((?:\?:)?([A-Z|]+)\)|([A-Z]+))\$?$`)

// conditionOf returns the words of an if without the parentheses.
func conditionOf(d *directive) []string {
	words := slices.Clone(d.args)
	last := len(words) - 1
	words[0] = strings.TrimPrefix(words[0], "(")
	words[last] = strings.TrimSuffix(words[last], ")")
	if words[last] == "" && last > 0 {
		words = words[:last]
	}
	if words[0] == "" {
		words = words[1:]
	}
	return words
}

// testOf converts a comparison of a constant, the host, the method or a header.
func (f flow) testOf(d *directive) test {
	words := conditionOf(d)
	if len(words) == 1 { // a variable is false if it is empty or 0
		words = append(words, "~", `^(?:[^0]|0.)`)
	}
	if len(words) != 3 || !strings.HasPrefix(words[0], "$") {
		return test{}
	}
	operator, negated := strings.CutPrefix(words[1], "!")
	subject, value := f.expand(words[0]), words[2]
	regex := map[string]string{"~": value, "~*": "(?i)" + value}[operator]
	if operator == "=" {
		value = f.expand(value)
		regex = "^" + regexp.QuoteMeta(value) + "$"
	}
	if regex == "" || operator == "=" && nginxconf.HasVariable(value) || !nginxconf.IsValid(regex) {
		return test{}
	}
	matches, name := spec.Regex(regex).Compile().MatchString, nginxconf.OnlyVariable(subject)
	methods := methodList.FindStringSubmatch(value)
	switch {
	case !nginxconf.HasVariable(subject):
		return test{negated: negated == matches(subject), isKnown: true}
	case name == "request_method" && methods != nil:
		var when conditions
		for method := range strings.FieldsFuncSeq(methods[1]+methods[2], func(r rune) bool { return r == '|' }) {
			when.methods = append(when.methods, spec.Method(method))
		}
		return test{&when, negated, when.methods != nil}
	case name == "host":
		return f.testOfHost(operator, value, matches, negated)
	case nginxconf.HeaderOf(name) == "" || name == "http_host" || name == "http_upgrade" || name == "http_connection":
		return test{}
	case operator == "=" && value == "":
		return test{&conditions{headers: []spec.Match{{Name: nginxconf.HeaderOf(name), Regex: ".+"}}}, !negated, true}
	case operator == "=":
		return test{&conditions{headers: []spec.Match{{Name: nginxconf.HeaderOf(name), Value: value}}}, negated, true}
	case matches(""): // the condition of a route doesn't hold for a missing header
		return test{}
	}
	return test{&conditions{headers: []spec.Match{{Name: nginxconf.HeaderOf(name), Regex: spec.Regex(map[string]string{"~*": "(?i)"}[operator] + nginxconf.Whole(value))}}}, negated, true}
}

func (f flow) testOfHost(operator, value string, matches func(string) bool, negated bool) test {
	hosts := f.site.hosts
	isPattern := func(h spec.Host) bool { return strings.Contains(string(h), "*") }
	if hosts != nil && !slices.ContainsFunc(hosts, isPattern) { // each of the names can be tried
		matching := xslices.Without(hosts, func(h spec.Host) bool { return matches(string(h)) == negated })
		if len(matching) == 0 || len(matching) == len(hosts) {
			return test{negated: len(matching) == 0, isKnown: true}
		}
		return test{when: &conditions{hosts: matching}, isKnown: true}
	}
	var host spec.Host
	switch {
	case operator != "=":
		return test{}
	case host.UnmarshalText([]byte(value)) != nil || string(host) != value || isPattern(host), hosts == nil && f.site.isOwnName(value):
		return test{negated: !negated, isKnown: true}
	}
	return test{&conditions{hosts: []spec.Host{host}}, negated, true}
}

// isOwnName reports whether another site of the default server has a host.
func (s *site) isOwnName(host string) bool {
	return s.hasNames && slices.ContainsFunc(s.own["server_name"], func(d *directive) bool { return slices.Contains(d.args, host) })
}
