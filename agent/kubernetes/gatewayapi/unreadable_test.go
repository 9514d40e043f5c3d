package gatewayapi

import (
	"testing"

	"grapevine/agent/kubernetes/kuberoutes"
)

func TestUnreadablePolicyClosesTheBackendsOfItsNamespace(t *testing.T) {
	f := newFixture(t)
	f.route("a/r", ``, `{`+to("one")+`}`)
	f.Rejected = map[kuberoutes.Ref]string{}
	for _, c := range []struct{ namespace, want string }{{"b", "GET h/ -> a/one"}, {"a", "GET h/ -> 500"}} {
		f.put(tlsPolicies, c.namespace+"/p", ``)
		f.Rejected[kuberoutes.Ref{Kind: tlsPolicies.Name, Namespace: c.namespace, Name: "p"}] = "the resource can't be read"
		f.translate()
		f.wantAnswers(80, c.want)
	}
}
