package routing

import (
	"net/netip"
	"strings"
	"testing"
)

func TestConditions(t *testing.T) {
	for _, tt := range []struct {
		route  string
		fields string // one "Name: value" per line
		query  string
		client string
		fails  string // part of the explanation; "" if all conditions hold
	}{
		{route: "headers=[{name:X-Beta,value:1}]", fields: "x-beta: 1"},
		{route: "headers=[{name:X-Beta,value:1}]", fails: "header X-Beta is missing"},
		{route: "headers=[{name:X-Beta,value:1}]", fields: "X-Beta: 2", fails: `header X-Beta is "2", not ["1"]`},
		{route: "headers=[{name:X-Beta,value:1}]", fields: "X-Beta: 1\nX-Beta: 2", fails: "more than once"},
		{route: "headers=[{name:X-Beta,value:1}]", fields: "X-Beta: 2\nX-Beta: 1", fails: "more than once"},
		{route: "headers=[{name:X-Beta,value:1}]", fields: "X-Beta: 1\nX-Beta: ", fails: "more than once"},
		{route: "headers=[{name:X-Beta,value:1}]", fields: "X-Beta: 1\nX-Beta: 1", fails: "more than once"},
		{route: "headers=[{name:X-Beta,value:1}]", fields: "X-Beta: 2\nX-Beta: 3", fails: `"2, 3"`},
		{route: "headers=[{name:X-Beta,regex:.+}]", fields: "X-Beta: 2\nx-beta: 1"},
		{route: "headers=[{name:X-Beta,value:1}]", fields: "X_Beta: 1", fails: "two spellings"},
		{route: "headers=[{name:X-Beta,value:1}]", fields: "X_Beta: 2", fails: "missing"},
		{route: "headers=[{name:X-Beta,value:1}]", fields: "X-Beta: 1\nX_BETA: 2", fails: "two spellings"},
		{route: "headers=[{name:X-Beta,present:true}]", fields: "X_Beta: 1", fails: "two spellings"},
		{route: "headers=[{name:X-Beta,present:false}]", fields: "x_beta: 1", fails: "two spellings"},
		{route: "headers=[{name:X-Beta,present:true}]", fields: "X-Beta: 1\nX-Beta: 2"},
		{route: "headers=[{name:X-Beta,values:[1|2]}]", fields: "X-Beta: 2"},
		{route: "headers=[{name:X-Beta,present:true}]", fields: "X-Beta: "},
		{route: "headers=[{name:X-Beta,present:true}]", fails: "missing"},
		{route: "headers=[{name:X-Beta,present:false}]"},
		{route: "headers=[{name:X-Beta,present:false}]", fields: "X-Beta: ", fails: "must not be"},
		{route: "headers=[{name:X-Beta,regex:a+}]", fields: "X-Beta: aa"},
		{route: "headers=[{name:X-Beta,regex:a+}]", fields: "X-Beta: xaa", fails: "does not match"},
		{route: "headers=[{name:X-Beta,regex:a|b}]", fields: "X-Beta: bx", fails: "does not match"},
		{route: "headers=[{name:a,value:1},{name:b,value:2}]", fields: "a: 1", fails: "header b is missing"},
		{route: "query=[{name:v,value:1}]", query: "?v=1&w=2"},
		{route: "query=[{name:v,value:1}]", query: "?V=1", fails: "parameter v is missing"},
		{route: "query=[{name:v,value:1}]", fails: "parameter v is missing"},
		{route: "query=[{name:v,value:a b}]", query: "?%76=a+b"},
		{route: "query=[{name:v,value:1}]", query: "?v=2", fails: `parameter v is "2"`},
		{route: "query=[{name:v,value:1}]", query: "?v=1&v=2", fails: "query: "},
		{route: "query=[{name:v,value:1}]", query: "?v=2&v=3", fails: `parameter v is "2"`},
		{route: "query=[{name:v,value:1}]", query: "?v=1&v=1"},
		{route: "query=[{name:v,present:true}]", query: "?v=1&v=2"},
		{route: "query=[{name:v,present:false}]", query: "?v", fails: "must not be"},
		{route: "query=[{name:b,value:1}]", query: "?a=%zz&b=1"},
		{route: "query=[{name:b,value:1}]", query: "?b=%zz&b=1", fails: "query: "},
		{route: "query=[{name:a,present:true}]", query: "?a=1;admin=1", fails: "query: "},
		{route: "query=[{name:hidden,value:1}]", query: "?" + strings.Repeat("a=1&", 10000) + "hidden=1", fails: "query: "},
		{route: "clients=10.0.0.0/8,clients=2001:db8::/32", client: "10.1.1.1"},
		{route: "clients=10.0.0.0/8,clients=2001:db8::/32", client: "2001:db8::1"},
		{route: "clients=10.0.0.0/8", client: "11.0.0.1", fails: "client 11.0.0.1 is not in 10.0.0.0/8"},
		{route: "clients=0.0.0.0/0", fails: "client is unknown"},
		{route: "methods=POST", fails: "method GET is not POST"},
	} {
		request := &Request{Method: "GET", Path: []byte("/"), Query: []byte(tt.query)}
		for line := range strings.Lines(tt.fields) {
			name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
			request.Fields.Add(name, []byte(value))
		}
		if tt.client != "" {
			request.Client = netip.MustParseAddr(tt.client)
		}
		trie := trieOf(rule(t, "r", "path=/,"+tt.route))
		m := trie.Match(request)
		fails, _ := trie.Candidates(request)[0].Fails(request)
		taken := m.Rule != nil && m.Err == nil
		if taken != (tt.fails == "") || !strings.Contains(fails, tt.fails) || (fails == "") != (tt.fails == "") {
			t.Errorf("%s with %q %q %q: matches %v, explained %q; want %q", tt.route, tt.fields, tt.query, tt.client, taken, fails, tt.fails)
		}
	}
}

// Callers convert IPv4-mapped IPv6 addresses to IPv4. An unknown client is in no range, not even ::/0.
func TestUnknownClient(t *testing.T) {
	c := &Conditions{Clients: []netip.Prefix{netip.MustParsePrefix("::/0")}}
	if c.evaluate(&Request{Method: "GET"}).failed != clientFailed {
		t.Error("an unknown client matches")
	}
}
