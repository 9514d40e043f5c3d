package access_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/announce"
	"grapevine/gateway"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// rebuildValues has values for each kind of key. BACKEND and OTHER stand for two backends.
var rebuildValues = map[string][]string{
	"config/access":          {`{"ipDenyList":["10.1.1.1/32"]}`, `{"ipAllowList":["127.0.0.0/8","10.0.0.0/8"]}`},
	"config/acme":            {`{"hosts":["a.test"]}`},
	"config/announce":        {`{"linger":"50m"}`},
	"config/auth":            {gatewaytest.Provider(""), gatewaytest.Provider(`,"mode":"optional"`), gatewaytest.Provider(`,"login":{"clientId":"g","clientSecret":"secret:login"}`)},
	"config/compression":     {`{"algorithms":["gzip"],"minSize":"1B"}`, `{"enabled":false}`},
	"config/cors":            {`{"origins":["https://app.test"]}`, `{"origins":["https://other.test"]}`},
	"config/defaults":        {`{"profile":"resilient"}`, `{}`},
	"config/edge":            {`{"maxBodyBytes":"1B"}`, `{"rate":"all"}`},
	"config/errorPages":      {`{"pages":{"404":{"html":"one"},"403":{"html":"two"}}}`, `{"pages":{"401":{"html":"three"}}}`},
	"config/events":          {`{"webhooks":{"w":{"url":"http://127.0.0.1:9","secret":"secret:header"}}}`},
	"config/headers":         {`{"trustedProxies":["127.0.0.1/32"]}`, `{"trustedProxies":["192.0.2.0/24"]}`},
	"config/https":           {`{"hsts":{"maxAge":"1h"}}`, `{"redirect":{"enabled":false,"port":8443}}`},
	"config/identity":        {`{"signed":{"key":"secret:Signing"}}`, `{"reservedHeaders":["X-Role"]}`, `{"trustHeaders":true}`, `{"mode":"replace"}`},
	"config/logging":         {`{"level":"warn"}`, `{"access":{"sample":100}}`},
	"config/openapi":         {`{}`, `{"requireAuth":true}`},
	"config/ready":           {`{"paths":{"live":["/plain"]}}`, `{}`},
	"config/securityHeaders": {`{}`, `{"enabled":false}`},
	"config/tenancy":         {`{}`, `{"trustHeader":true}`},
	"config/timeouts":        {`{"timeout":"50s"}`, `{"maxHeadBytes":"32KiB"}`},
	"config/tracing":         {`{"endpoint":"http://127.0.0.1:9","headers":{"X-Key":"secret:header"}}`},
	"listeners/http":         {`{"trustedProxies":["127.0.0.1/32"]}`, `{"edge":{"rate":"all"}}`},
	"secrets/signing":        {`{"value":"` + strings.Repeat("one", 11) + `"}`, `{"value":"` + strings.Repeat("two", 11) + `"}`},
	"secrets/header":         {`{"value":"` + strings.Repeat("one", 11) + `"}`, `{"value":"` + strings.Repeat("two", 11) + `"}`},
	"secrets/login":          {`{"value":"one"}`},
	"policies/all":           {`{"limit":100000,"headers":true}`, `{"limit":200000,"headers":true}`},
	"policies/plan":          {`{"by":"caller","limit":300000,"headers":true}`, `{"by":"caller","quota":{"limit":400000},"headers":true}`},
	"consumers/partner":      {`{"keys":["` + gatewaytest.KeyHash("key") + `"]}`, `{"keys":["` + gatewaytest.KeyHash("key") + `"],"limits":{"rate":"plan"}}`},
	"tenants/acme":           {`{"hosts":["a.test"]}`, `{"hosts":["a.test"],"clusters":{"named":"own"}}`},
	"clusters/named":         {`{"destinations":{"a":"BACKEND"}}`, `{"destinations":{"a":"OTHER"}}`},
	"clusters/own":           {`{"destinations":{"a":"OTHER"}}`},
}

// rebuildRoutes are never written again, so they change only through what they depend on.
var rebuildRoutes = map[string]string{
	"plain":   `"backends":["BACKEND"]`,
	"named":   `"cluster":"named","cache":{}`,
	"limited": `"backends":["BACKEND"],"limits":{"rate":"all"}`,
	"key":     `"cluster":"named","credentials":{"apiKey":{}}`,
	"token":   `"backends":["BACKEND"],"requireAuth":true`,
	"login":   `"backends":["BACKEND"],"allowAnonymous":true,"auth":{"login":true}`,
	"secret":  `"backends":["BACKEND"],"transforms":{"request":{"set":{"X-Key":"Bearer secret:Header"}}}`,
	"secure":  `"backends":["BACKEND"],"httpsOnly":true`,
	"office":  `"backends":["BACKEND"],"ipAllowList":["10.0.0.0/8"]`,
	"tenant":  `"cluster":"named","requireTenant":true`,
}

// A write rebuilds only the routes that depend on it. A missed dependency would leave an old access rule in force, so
// after each write, the gateway must respond like one that has just started.
func TestEachWriteEqualsAFullRebuild(t *testing.T) {
	t.Parallel()
	addresses := strings.NewReplacer("BACKEND", headerEcho(t, "backend"), "OTHER", headerEcho(t, "other"))
	store := gatewaytest.NewStore(t)
	start := func(t *testing.T) *gatewaytest.Fixture {
		return gatewaytest.StartWith(t, store, gateway.Options{
			Static: gatewaytest.Parse(t, ""), Secrets: gatewaytest.PlainSecrets{},
			RefreshKeys: func(context.Context, string) (*keyset.Document, error) { return nil, errors.New("unreachable") },
		})
	}
	live, issuer := start(t), jwttest.New("https://issuer.test")
	ops := []kv.Op{kv.Put("gateway/jwks/main", []byte(issuer.Document()))}
	for id, fields := range rebuildRoutes {
		ops = append(ops, kv.Put(kv.Key("gateway/routes/"+id), fmt.Appendf(nil, `{"path":"/%s",%s}`, id, addresses.Replace(fields))))
	}
	type write struct{ key, value string }
	var writes []write
	for _, key := range slices.Sorted(maps.Keys(rebuildValues)) {
		for _, value := range rebuildValues[key] {
			writes = append(writes, write{"gateway/" + key, addresses.Replace(value)})
			if _, err := spec.Decode("gateway/"+key, []byte(addresses.Replace(value)), spec.FormJSON); err != nil {
				t.Fatal(err)
			}
		}
		ops = append(ops, kv.Put(kv.Key("gateway/"+key), []byte(addresses.Replace(rebuildValues[key][0]))))
	}
	live.Txn(ops...)
	token := gatewaytest.Bearer(issuer, map[string]any{"sub": "ann"})
	observe(live, token)
	step := func(what string, op kv.Op) {
		live.Txn(op)
		t.Run(what, func(t *testing.T) {
			got, want := observe(live, token), observe(start(t), token)
			for i := range want {
				if got[i] != want[i] {
					t.Fatalf("got  %s\nwant %s", got[i], want[i])
				}
			}
		})
	}
	// First each key is changed beside the first values of all others, and then in random combinations.
	for _, key := range slices.Sorted(maps.Keys(rebuildValues)) {
		full, values := kv.Key("gateway/"+key), rebuildValues[key]
		step("change "+key, kv.Put(full, []byte(addresses.Replace(values[len(values)-1]))))
		step("break "+key, kv.Put(full, []byte(`{"bad":1}`)))
		step("delete "+key, kv.Delete(full))
		step("create "+key, kv.Put(full, []byte(addresses.Replace(values[0]))))
	}
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(len(writes)) {
		step("set "+writes[i].key, kv.Put(kv.Key(writes[i].key), []byte(writes[i].value)))
	}
}

func TestRebuildValuesCoverAllSections(t *testing.T) {
	var schema struct {
		Properties struct {
			Config struct{ Properties map[string]any }
		}
	}
	gatewaytest.MustSucceed(t, json.Unmarshal(spec.Schema(), &schema))
	sections := schema.Properties.Config.Properties
	if len(sections) == 0 {
		t.Fatal("the schema has no sections")
	}
	for name := range sections {
		if rebuildValues["config/"+name] == nil {
			t.Errorf("rebuildValues lacks config/%s", name)
		}
	}
}

// signedPart matches the parts of a token that depend on the time.
var signedPart = regexp.MustCompile(`\.eyJ[\w.-]+`)

// headerEcho starts a backend that responds with its name, the headers that it has received, and whether the
// first key has signed the identity.
func headerEcho(t *testing.T, name string) string {
	return gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Traceparent")
		w.Header().Set("Cache-Control", "no-store")
		_, err := (&announce.IdentityVerifier{Keys: []string{strings.Repeat("one", 11)}}).Verify(r)
		fmt.Fprint(w, name, err == nil, signedPart.ReplaceAllString(fmt.Sprint(r.Header), ""))
	})
}

// observe returns the responses to the requests of two clients, without what depends on earlier requests.
func observe(f *gatewaytest.Fixture, token string) (all []string) {
	clients := [][]string{
		{"X-API-Key: key", token, "Origin: https://app.test", "Accept-Encoding: gzip", "X-Role: admin"},
		{"X-Forwarded-For: 10.1.1.1", "X-Forwarded-Proto: https", "Accept: text/html", "X-Tenant-Id: acme", "X-User-Id: eve"},
	}
	for _, id := range append(slices.Sorted(maps.Keys(rebuildRoutes)), "missing", "openapi.json") {
		for i, fields := range clients {
			a := f.Raw(fmt.Sprintf("GET /%s HTTP/1.1\nHost: a.test\nX-Correlation-ID: 1\nTraceparent: %s\n%s\n\n", id, sampledParent, strings.Join(fields, "\n")))
			for _, name := range []string{"Date", "RateLimit", "Cache-Status", "Content-Length"} {
				a.Header.Del(name)
			}
			all = append(all, fmt.Sprintf("/%s for client %d: %d %v %q", id, i, a.StatusCode, a.Header, traceID.ReplaceAllString(a.Body, "")))
		}
	}
	return append(all, strings.Join(f.Lint(), "\n"))
}

const sampledParent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

var traceID = regexp.MustCompile(`[0-9a-f]{32}`)
