package routing_test

import (
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
)

func TestOnlyTheUsedParameterMustBeClear(t *testing.T) {
	f, to := gatewaytest.Start(t, ""), gatewaytest.Backend(t, "site")
	f.Put("gateway/consumers/ann", `{"keys":["`+gatewaytest.KeyHash("1")+`"]}`)
	f.Routes(map[string]string{
		"beta":   gatewaytest.Forwarding(`"path":"/beta","query":[{"name":"p","value":"1"}]`, to),
		"keyed":  gatewaytest.Forwarding(`"path":"/keyed","credentials":{"apiKey":{"query":"p"}}`, to),
		"set":    gatewaytest.Forwarding(`"path":"/set","transforms":{"query":{"set":{"p":"2"}}}`, to),
		"remove": gatewaytest.Forwarding(`"path":"/remove","transforms":{"query":{"remove":["p"]}}`, to),
		"cached": gatewaytest.Forwarding(`"path":"/cached","cache":{"ignoreQuery":["p"]}`, to),
	})
	for _, other := range []string{"ids=1;2;3", "q=50%", "a%=%00", "pp=1;ap=2"} {
		f.WantStatus("/beta?p=1&"+other, 200)
		f.WantStatus("/beta?"+other, 404)
		if got, want := f.Get("/set?"+other).Seen(t).Target, "/set?"+other+"&p=2"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		for _, path := range []string{"/keyed?", "/cached?", "/remove?"} {
			if got := f.Get(path + other + "&p=1").Seen(t).Target; got != path+other {
				t.Errorf("got %s, want %s", got, path+other)
			}
		}
	}
	for _, query := range []string{"a=1;p=1", "p=1;a", "a;%70=1", "p=1%", "p%00x=1", "%u0070=1", strings.Repeat("a;", 1000) + "&p=1"} {
		for _, path := range []string{"/beta?", "/keyed?", "/set?", "/remove?"} {
			f.Get(path+query).WantProblem(t, 400, "ambiguous_query")
		}
	}
	for _, filler := range []string{"a;", "a&"} { // PHP would not read the appended parameter
		f.Get("/set?"+strings.Repeat(filler, 999)+"a").WantProblem(t, 400, "ambiguous_query")
	}
}
