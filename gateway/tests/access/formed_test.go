package access_test

import (
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
)

func TestOwnersOfBackendsThatAreACluster(t *testing.T) {
	t.Parallel()
	f := startOwners(t)
	const backends = `"backends":["http://10.0.0.7"]`
	own := func(fields string) string { return `{"hosts":["own.test"],"path":"/x",` + fields + `}` }
	other := func(name, fields string) {
		f.Put("gateway/routes/"+name, `{"hosts":["www.test"],"path":"/`+name+`",`+fields+`}`)
	}
	routes := func(key string) bool { return strings.HasPrefix(key, "gateway/routes/own") }
	clusters := func(key string) bool { return strings.HasPrefix(key, "gateway/clusters/") }
	both := func(key string) bool { return routes(key) || clusters(key) }
	team := func(owns func(string) bool) plan.Writer { return plan.Writer{Owns: owns, Hosts: []string{"own.test"}} }

	other("private", backends)
	other("lacking", `"cluster":"own-missing"`)
	for _, id := range []string{"own-shop", "own-auth"} {
		f.Put("gateway/routes/"+id, `{"hosts":["own.test"],"path":"/`+id+`",`+backends+`}`)
	}
	other("entrusted", `"cluster":"own-shop","forwardAuth":{"cluster":"own-auth"}`)
	other("second", `"cluster":"private"`)
	f.Put("gateway/tenants/acme", `{"clusters":{"shop":"own-pool"}}`)

	for _, c := range []struct {
		writer           plan.Writer
		key, value, want string
	}{
		{team(both), "routes/own-x", own(`"cluster":"private"`), "gateway/routes/private, which is outside"},
		{team(both), "routes/own-x", own(`"split":[{"cluster":"private","weight":1}]`), "gateway/routes/private, which is outside"},
		{team(routes), "routes/own-x", own(`"cluster":"own-shop"`), ""},
		{team(both), "routes/own-missing", own(backends), "gateway/routes/lacking already refers to"},
		{plan.Writer{Owns: routes}, "routes/own-missing", own(backends), "gateway/routes/lacking already refers to"},
		{team(both), "routes/own-copies", own(backends), "gateway/routes/www already refers to"},
		{team(both), "routes/own-pool", own(backends), "gateway/tenants/acme already refers to"},
		{team(both), "routes/own-missing", own(`"respond":{}`), ""},
		{team(both), "routes/own-shop", own(`"backends":["http://10.0.0.8"]`), ""},
		{team(both), "routes/own-auth", own(`"backends":["http://10.0.0.8"]`), "is the authentication service of gateway/routes/entrusted"},
		{team(both), "clusters/own-shop", `{}`, ""},
		{plan.Writer{Owns: clusters}, "clusters/private", `{}`, "gateway/routes/second already refers to"},
	} {
		wantRefusal(f, c.writer, c.key, c.value, c.want)
	}

	f.Put("gateway/clusters/own-shop", `{}`)
	wantRefusal(f, team(routes), "routes/own-x", own(`"cluster":"own-shop"`), "gateway/clusters/own-shop, which is outside")

	gatewaytest.AnnounceTo(t, f).Announce("private/a", "/announced", "http://10.0.0.9")
	wantRefusal(f, team(both), "routes/own-x", own(`"cluster":"private"`), "gateway/routes/private, which is outside")
}
