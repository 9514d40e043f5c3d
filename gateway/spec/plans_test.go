package spec

import (
	"fmt"
	"strings"
	"testing"
)

func TestFaultsOfPlans(t *testing.T) {
	const provider = `providers.main.authority=https://id.test,providers.main.audience=a,providers.main.plans.`
	for _, row := range []struct{ key, value, want string }{
		{"policies/p", "by=caller,quota.limit=5", ""},
		{"policies/p", "by=caller", "limit: is missing"},
		{"policies/p", "by=caller,quota.limit=5,window=1h", "limit: is missing: window and burst belong to it"},
		{"policies/p", "limit=1,quota.limit=5", "needs by=caller, by=tenant, by=route or by=all"},
		{"policies/p", "by=header:X-Key,quota.limit=5", "needs by=caller"},
		{"policies/p", "by=all,quota.period=day", "quota.limit: is missing"},
		{"policies/p", "by=all,quota.limit=5,quota.period=week", "month"},
		{"routes/r", "path=/,respond.body=a,credentials.apiKey.scheme='Bearer '", "must be one word"},
		{"routes/r", "path=/,respond.body=a,credentials.apiKey.scheme=basic", "set credentials.basic"},
		{"routes/r", "path=/,respond.body=a,credentials.apiKey.scheme=Bearer,requireAuth=true", "only one Authorization header"},
		{"config/auth", provider + "claim=tier", "policies: is missing"},
		{"consumers/c", "route=api", `unknown field "route" (did you mean "routes"?)`},
		{"consumers/c", "enabled=true,limits.plan=gold", `unknown field "plan"`},
		{"consumers/c", "password=my,secret=text", "the name of a field is unknown"},
		{"consumers/c", "pasword=my,secret=text", "the name of a field is unknown"},
		{"consumers/c", "c2VjcmV0MQ=x", "the name of a field is unknown"},
	} {
		_, err := Decode("gateway/"+row.key, []byte(row.value), FormAuto)
		if got := fmt.Sprint(err); (err == nil) != (row.want == "") || !strings.Contains(got, row.want) || strings.Contains(got, "secret") {
			t.Errorf("%s: got %v, want %s", row.value, err, row.want)
		}
	}
}
