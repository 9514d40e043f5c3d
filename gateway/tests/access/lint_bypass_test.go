package access_test

import (
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

func TestLintOfBypasses(t *testing.T) {
	const (
		key, to   = `"credentials":{"apiKey":{}},`, `"backends":["http://10.0.0.1:80"]`
		api, site = `"path":"/api/{**r}",`, `"hosts":["books.test"],"path":"/{**r}",`
		deny      = `"ipDenyList":["10.0.0.0/8"],`
		other     = `"hosts":["api.test"],` + api
	)
	for name, c := range map[string]struct {
		restricted, open string
		want             bool
	}{
		"protected on another host": {other + key + to, site + to, false},
		"deny list":                 {api + `"ipDenyList":["10.0.0.0/8"],` + to, site + to, true},
		"listener":                  {`"path":"/{**r}","listeners":["internal"],` + to, `"path":"/{**r}",` + to, true},
		"removed prefix":            {other + deny + to, `"hosts":["books.test"],"path":"/v2/{**r}","pathRemovePrefix":"/v2",` + to, true},
		"named cluster":             {other + deny + `"cluster":"c"`, site + to, true},
		"whole host":                {`"hosts":["api.test"],"path":"/{**r}",` + key + to, site + `"httpsOnly":true,` + to, true},
		"protected on all hosts":    {api + key + to, site + to, false},
		"protected despite order":   {api + key + to, `"path":"/{**r}","order":-1,` + to, false},
		"catch-all behind":          {api + key + to, `"path":"/{**r}",` + to, false},
		"public part":               {`"path":"/{**r}",` + key + to, `"path":"/public/{**r}","allowAnonymous":true,` + to, false},
		"public reads":              {api + key + to, api + `"methods":["GET"],"allowAnonymous":true,` + to, false},
		"other backend":             {other + deny + to, site + `"backends":["http://10.0.0.2:80"]`, false},
		"other part of a backend":   {other + deny + to, site + `"pathPrefix":"/static",` + to, false},
		"other restriction":         {api + key + to, site + `"listeners":["internal"],` + to, false},
		"same deny list":            {api + `"ipDenyList":["10.0.0.0/8"],` + to, site + `"ipDenyList":["10.0.0.0/8"],` + to, false},
	} {
		t.Run(name, func(t *testing.T) {
			f, _ := gatewaytest.StartIssuer(t, `clusters: {c: {destinations: {a: "http://10.0.0.1:80"}}}`)
			f.Put("gateway/config/auth", gatewaytest.Provider(""))
			reports := func(found []spec.Fault) bool {
				return slices.ContainsFunc(found, func(f spec.Fault) bool {
					isRefused := strings.Contains(f.Problem, `without the ipDenyList of route "api"`)
					return f.Key == "gateway/routes/site" && (isRefused || strings.Contains(f.Problem, `bypasses the restrictions of route "api"`))
				})
			}
			ops := []kv.Op{kv.Put("gateway/routes/api", []byte("{"+c.restricted+"}")), kv.Put("gateway/routes/site", []byte("{"+c.open+"}"))}
			for i, first := range ops {
				second := ops[1-i]
				f.Txn(first, kv.Delete(second.Key))
				if found := f.LintWrite(second); reports(found) != c.want {
					t.Errorf("writing %s: got %v, want a bypass: %t", second.Key, found, c.want)
				}
			}
			f.Txn(ops...)
			if table := f.Gateway.Table(); reports(table.Lint()) != c.want || len(table.Faults()) > 0 {
				t.Errorf("got %v and the faults %v, want a bypass: %t", table.Lint(), table.Faults(), c.want)
			}
		})
	}
}
