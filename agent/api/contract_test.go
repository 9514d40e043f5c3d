package api_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"grapevine/agent/acme"
	"grapevine/gateway/restart"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// description contains the parts of /v1/openapi.json that the test needs.
type description struct {
	OpenAPI string
	Paths   map[string]map[string]struct {
		OperationID string
		RequestBody *struct{ Content map[string]any }
		Responses   map[string]struct {
			Content map[string]struct{ Schema map[string]any }
		}
	}
}

// contract is a request that gets one of the documented responses.
type contract struct {
	setup  func(*setup)
	before func(*node)
	send   func(*node) reply
}

// request returns a contract that needs no preparation.
func request(method, path, body string, headers ...string) contract {
	return contract{send: func(n *node) reply { return n.tcp.do(method, path, body, headers...) }}
}

// on sets what to do before the request.
func (c contract) on(before func(*node)) contract {
	c.before = before
	return c
}

// with changes the options of the API.
func (c contract) with(change func(*setup)) contract {
	c.setup = change
	return c
}

func stored(n *node) { n.socket.do("PUT", "/v1/kv/app/x", "{}") }

func forgetful(s *setup) { s.kv.HistoryRevs = 1 }

func overwritten(n *node) {
	for range 4 {
		stored(n)
	}
}

func slow(s *setup) { s.idle, s.WaitBound = true, 1 }

func failing(err error) func(*setup) {
	return func(s *setup) { s.Log = refusing{err} }
}

// ordering requests a certificate for shop.example.com, but orders nothing.
func ordering(s *setup) {
	store, _ := kv.Open(kv.Options{}) // in memory, which can't fail
	config := &acme.Config{Hosts: []string{"shop.example.com"}}
	s.ACME = acme.New(acme.Options{Store: store, Config: func() (*acme.Config, error) { return config, nil }})
}

// referred creates a cluster that a route uses.
func referred(n *node) {
	n.socket.do("PUT", "/v1/kv/gateway/clusters/shop", `{"destinations":{"a":"http://127.0.0.1:5010"}}`)
	n.socket.do("PUT", "/v1/kv/gateway/routes/shop", `{"path":"/shop","cluster":"shop"}`)
}

// guarded creates a cluster with a circuit breaker.
func guarded(n *node) {
	n.socket.do("PUT", "/v1/kv/gateway/clusters/shop", `{"destinations":{"a":"http://127.0.0.1:5010"},"resilience":{"circuitBreaker":{}}}`)
}

// shadowing creates a route that hides another one.
func shadowing(n *node) {
	n.socket.do("PUT", "/v1/kv/gateway/routes/first", `{"path":"/x/{**rest}","order":-1,"backends":["http://127.0.0.1:5010"]}`)
	n.socket.do("PUT", "/v1/kv/gateway/routes/second", `{"path":"/x/{**rest}","backends":["http://127.0.0.1:5010"]}`)
}

// contracts returns a request for each documented response, by operation and status.
// TestEveryOperationRejectsForeignRequests covers 403 and 415, and the tests of tokens cover 401.
func contracts() map[string]contract {
	large := `"` + strings.Repeat("a", kv.MaxValueBytes) + `"`
	huge := `{"values":{"a":"` + strings.Repeat("a", 17<<20) + `"}}`
	txn := `{"then":[{"put":{"key":"app/x","value":1}}]}`
	all := map[string]contract{
		"getKey 200": request("GET", "/v1/kv/app/x?detail=1", "").on(stored),
		"getKey 400": request("GET", "/v1/kv/a//b", ""),
		"getKey 404": request("GET", "/v1/kv/app/x", ""),
		"getKey 410": request("GET", "/v1/kv/app/x?at=1", "").with(forgetful).on(overwritten),

		"restart 200": restartsWith("{}", nil),
		"restart 400": restartsWith(`{"drain":"25h"}`, nil),
		"restart 409": restartsWith("{}", &restart.Error{Kind: restart.Busy, Text: "the node is stopping"}),
		"restart 422": restartsWith("{}", &restart.Error{Kind: restart.CheckFailed, Text: "the check has failed"}),

		"drainNode 200":   request("POST", "/v1/drain", `{"force":true}`),
		"drainNode 400":   request("POST", "/v1/drain", `{"force":1}`),
		"drainNode 409":   request("POST", "/v1/drain", "{}"),
		"undrainNode 200": request("POST", "/v1/undrain", "{}"),
		"undrainNode 400": request("POST", "/v1/undrain", `{"x":1}`),
		"showDrain 200":   request("GET", "/v1/drain", ""),

		"reload 200": request("POST", "/v1/reload", "{}"),
		"reload 400": request("POST", "/v1/reload", `{"x":1}`),
		"reload 422": request("POST", "/v1/reload", "{}").with(func(s *setup) {
			s.Reload = func() error {
				return spec.Faults{{Key: "listeners", Field: "http", Problem: "a change needs a restart"}}
			}
		}),

		"getKey 304": request("GET", "/v1/kv/app/x", "", `If-None-Match: "1.1"`).on(stored),
		"getKey 412": request("GET", "/v1/kv/app/x", "", `If-Match: "1.9"`).on(stored),

		"putKey 200": request("PUT", "/v1/kv/app/x", "1").on(stored),
		"putKey 201": request("PUT", "/v1/kv/app/x", "1"),
		"putKey 202": request("PUT", "/v1/kv/app/x", "1").with(slow),
		"putKey 400": request("PUT", "/v1/kv/app/x?dry", "1"),
		"putKey 412": request("PUT", "/v1/kv/app/x", "1", "If-Match: *"),
		"putKey 413": request("PUT", "/v1/kv/app/x", large),
		"putKey 409": request("PUT", "/v1/kv/app/x", "1").with(failing(needsUpgrade)),
		"putKey 422": request("PUT", "/v1/kv/gateway/routes/x", `{"path":"/"}`),
		"putKey 503": request("PUT", "/v1/kv/app/x", "1").with(failing(kv.ErrReadOnly)),
		"putKey 507": request("PUT", "/v1/kv/app/x", "1").with(failing(kv.ErrDiskFull)),

		"patchKey 200": request("PATCH", "/v1/kv/app/x", "{}").on(stored),
		"patchKey 202": request("PATCH", "/v1/kv/app/x", "{}").with(slow).on(stored),
		"patchKey 400": request("PATCH", "/v1/kv/app/x", "{"),
		"patchKey 404": request("PATCH", "/v1/kv/app/x", "{}"),
		"patchKey 412": request("PATCH", "/v1/kv/app/x", "{}", "If-None-Match: *").on(stored),
		"patchKey 413": request("PATCH", "/v1/kv/app/x", large),
		"patchKey 422": request("PATCH", "/v1/kv/gateway/clusters/shop", `{"destinations":{"a":"?"}}`).on(referred),

		"deleteKey 200": request("DELETE", "/v1/kv/app/x", "").on(stored),
		"deleteKey 202": request("DELETE", "/v1/kv/app/x", "").with(slow).on(stored),
		"deleteKey 400": request("DELETE", "/v1/kv/?recurse=1", ""),
		"deleteKey 404": request("DELETE", "/v1/kv/app/x", ""),
		"deleteKey 412": request("DELETE", "/v1/kv/app/x", "", `If-Match: "1.9"`).on(stored),
		"deleteKey 422": request("DELETE", "/v1/kv/gateway/clusters/shop", "").on(referred),
		"deleteKey 503": request("DELETE", "/v1/kv/app/x", "").with(failing(kv.ErrReadOnly)),
		"deleteKey 507": request("DELETE", "/v1/kv/app/x", "").with(failing(kv.ErrDiskFull)),

		"listKeys 200": request("GET", "/v1/kv", "").on(stored),
		"listKeys 400": request("GET", "/v1/kv?prefix=a//b", ""),
		"listKeys 410": request("GET", "/v1/kv?at=1", "").with(forgetful).on(overwritten),

		"transact 200": request("POST", "/v1/txn", txn),
		"transact 202": request("POST", "/v1/txn", txn).with(slow),
		"transact 400": request("POST", "/v1/txn", "{"),
		"transact 409": request("POST", "/v1/txn", txn).with(failing(needsUpgrade)),
		"transact 413": request("POST", "/v1/txn", huge),
		"transact 422": request("POST", "/v1/txn", `{"then":[{"put":{"key":"gateway/routes/x","value":{"path":"/"}}}]}`),
		"transact 503": request("POST", "/v1/txn", txn).with(failing(kv.ErrReadOnly)),
		"transact 507": request("POST", "/v1/txn", txn).with(failing(kv.ErrDiskFull)),

		"watch 200": request("GET", "/v1/watch?since=1", "").with(forgetful).on(overwritten), // ends with a reset
		"watch 400": request("GET", "/v1/watch?since=x", ""),
		"watch 503": request("GET", "/v1/watch?state=1", "").with(func(s *setup) { s.Waiting = func() string { return "it has just started" } }),

		"review 200": request("POST", "/v1/review", `{"then":[{"put":{"key":"gateway/consumers/x","value":{"routes":["none"]}}}]}`),
		"review 400": request("POST", "/v1/review", `{"compare":[]}`),
		"review 409": request("POST", "/v1/review", `{"then":[{"delete":{"key":"a"}}]}`).with(failing(needsUpgrade)),
		"review 413": request("POST", "/v1/review", huge),
		"review 422": request("POST", "/v1/review", `{"then":[{"put":{"key":"gateway/routes/x","value":{"path":"/"}}}]}`),

		"validate 200": request("POST", "/v1/validate", `{"values":{"gateway/routes/x":{"path":"x"}}}`),
		"validate 400": request("POST", "/v1/validate", "{"),
		"validate 413": request("POST", "/v1/validate", huge),

		"plan 200": request("POST", "/v1/plan", `{"operations":[{"delete":{"key":"gateway/routes/shop"}}]}`).on(referred),
		"plan 400": request("POST", "/v1/plan", "{"),
		"plan 422": request("POST", "/v1/plan", `{"operations":[{"delete":{"key":"gateway/clusters/shop"}}]}`).on(referred),

		"debugBundle 200": request("GET", "/v1/debug/bundle", "").on(referred),
		"debugBundle 400": request("GET", "/v1/debug/bundle?cpu=long", ""),

		"listClusters 200": request("GET", "/v1/clusters", "").on(referred),
		"getCluster 200":   request("GET", "/v1/clusters/shop", "").on(referred),
		"getCluster 404":   request("GET", "/v1/clusters/shop", ""),
		"resetBreaker 200": request("POST", "/v1/clusters/reset-breaker", `{"cluster":"shop"}`).on(guarded),
		"resetBreaker 400": request("POST", "/v1/clusters/reset-breaker", `{}`),
		"resetBreaker 404": request("POST", "/v1/clusters/reset-breaker", `{"cluster":"shop"}`).on(referred),

		"status 200":                 request("GET", "/v1/status", "").on(referred),
		"listRoutes 200":             request("GET", "/v1/routes", "").on(referred),
		"stats 200":                  request("GET", "/v1/stats?routes=5&health=1", ""),
		"tail 200":                   request("HEAD", "/v1/tail", ""),
		"tail 400":                   request("GET", "/v1/tail?status=x", ""),
		"tail 409":                   request("GET", "/v1/tail", "").on(watchRequests),
		"failures 200":               request("GET", "/v1/failures?status=5xx&limit=5", ""),
		"failures 400":               request("GET", "/v1/failures?limit=0", ""),
		"stats 400":                  request("GET", "/v1/stats?routes=many", ""),
		"listClientCertificates 200": request("GET", "/v1/certs", "").with(ordering),
		"getCertificateHost 200":     request("GET", "/v1/certs/hosts/Shop.Example.com", "").with(ordering),
		"getCertificateHost 404":     request("GET", "/v1/certs/hosts/other.example.com", "").with(ordering),
		"explainRoutes 200":          request("GET", "/v1/routes/explain?url=http://h/shop/1%3Fx&header=X-A:+1&client=10.0.0.1", "").on(referred),
		"explainRoutes 400":          request("GET", "/v1/routes/explain?url=", ""),
		"showExposure 200":           request("GET", "/v1/exposure", "").on(referred),
		"listLimits 200":             request("GET", "/v1/limits", ""),
		"checkProviders 200":         request("POST", "/v1/providers/check", ""),
		"sampleRoutes 200":           request("GET", "/v1/routes/samples", "").on(shadowing),
		"lintRoutes 200":             request("GET", "/v1/routes/lint", "").on(shadowing),
		"describe 200":               request("GET", "/v1/openapi.json", ""),
		"targets 200":                request("GET", "/targets", "").on(func(n *node) { announced(n) }),
		"targets 503":                request("GET", "/targets", "").with(func(s *setup) { s.Waiting = func() string { return "it has just started" } }),
		"metrics 200":                request("GET", "/metrics", ""),
		"buildInfo 200":              request("GET", "/buildinfo.json", ""),
	}
	for status, err := range map[string]error{"409": needsUpgrade, "503": kv.ErrReadOnly, "507": kv.ErrDiskFull} {
		// With this log no write can create the value, so the store has it from the start.
		all["patchKey "+status] = request("PATCH", "/v1/kv/app/x", "{}").with(func(s *setup) {
			s.Log, s.Store = refusing{err}, storeWith("app/x")
		})
	}
	maps.Copy(all, tunnelContracts())
	maps.Copy(all, rolloutContracts())
	maps.Copy(all, historyContracts())
	maps.Copy(all, clusterContracts())
	maps.Copy(all, announceContracts())
	maps.Copy(all, eventContracts())
	maps.Copy(all, maintenanceContracts())
	paths := spec.DefaultProbePaths()
	for _, path := range paths.Live {
		all[probeID(path)+" 200"] = request("GET", string(path), "")
	}
	for _, path := range append(paths.Ready, paths.Startup...) {
		all[probeID(path)+" 200"] = request("GET", string(path), "")
		all[probeID(path)+" 503"] = request("GET", string(path), "").on(func(n *node) { n.gateway.Drain() })
	}
	return all
}

// probeID returns the operation id of a health check's path.
func probeID(path spec.Prefix) string {
	first, second, _ := strings.Cut(strings.TrimPrefix(string(path), "/"), "/")
	if second == "" {
		return first
	}
	return first + strings.ToUpper(second[:1]) + second[1:]
}

// storeWith returns a store in memory with a key.
func storeWith(key kv.Key) *kv.Store { return storeWithValue(key, "{}") }

func storeWithValue(key kv.Key, value string) *kv.Store {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		panic(err)
	}
	commit, _, err := store.View().Resolve(kv.Txn{Then: []kv.Op{kv.Put(key, []byte(value))}})
	if err == nil {
		err = store.Merge(commit)
	}
	if err != nil {
		panic(err)
	}
	return store
}

func TestResponsesMatchDescription(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	text := n.tcp.do("GET", "/v1/openapi.json", "").body
	d := want[description](t, reply{status: 200, body: text}, 200)
	if d.OpenAPI != "3.1.0" {
		t.Errorf("version %q", d.OpenAPI)
	}
	schemas := jsonschema.NewCompiler()
	document, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	if err := schemas.AddResource("file:///openapi.json", document); err != nil {
		t.Fatal(err)
	}
	contracts := contracts()
	for path, operations := range d.Paths {
		for method, operation := range operations {
			for status, response := range operation.Responses {
				if status == "default" || status == "401" || status == "403" || status == "415" {
					continue
				}
				name := operation.OperationID + " " + status
				c, ok := contracts[name]
				if !ok {
					t.Errorf("%s: no contract covers this response", name)
					continue
				}
				delete(contracts, name)
				at := fmt.Sprintf("file:///openapi.json#/paths/%s/%s/responses/%s", strings.NewReplacer("~", "~0", "/", "~1", "{", "%7B", "}", "%7D").Replace(path), method, status)
				media := slices.Collect(maps.Keys(response.Content))
				t.Run(name, func(t *testing.T) { c.check(t, status, media, schemas, at) })
			}
		}
	}
	for name := range contracts {
		t.Errorf("%s is not in the description", name)
	}
}

// A client generated from the API description can announce an instance: the schema accepts what the agent
// accepts, and the token is described.
func TestAnnouncementIsDescribed(t *testing.T) {
	n := startNode(t)
	text := n.tcp.do("GET", "/v1/openapi.json", "").body
	schemas := jsonschema.NewCompiler()
	document, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	if err == nil {
		err = schemas.AddResource("file:///openapi.json", document)
	}
	if err != nil {
		t.Fatal(err)
	}
	schema, err := schemas.Compile("file:///openapi.json#/paths/~1v1~1announce/post/requestBody/content/application~1json/schema")
	if err != nil {
		t.Fatal(err)
	}
	for body, valid := range map[string]bool{
		`{"routeId":"shop","path":"/shop/{**rest}","address":"http://127.0.0.1:5010"}`:                                                                         true,
		`{"routeId":"shop","instanceId":"a","path":"/shop","address":"http://127.0.0.1:5010","heartbeat":"10s","weight":2,"startedAt":"2026-12-01T10:00:00Z"}`: true,
		`{"path":"/shop","address":"http://127.0.0.1:5010"}`:                                                                                                   false,
		`{"routeId":"shop","path":"/shop","address":"http://127.0.0.1:5010","heartbeat":10}`:                                                                   false,
	} {
		value, err := jsonschema.UnmarshalJSON(strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if err := schema.Validate(value); (err == nil) != valid {
			t.Errorf("%s: %v, want valid %t", body, err, valid)
		}
	}
	if !strings.Contains(text, `"scheme": "bearer"`) || strings.Contains(text, `"name": "Authorization"`) {
		t.Error("the token must be a security scheme, because OpenAPI ignores a parameter called Authorization")
	}
}

// check sends the request and compares the response with the description.
func (c contract) check(t *testing.T, status string, media []string, schemas *jsonschema.Compiler, at string) {
	var changes []func(*setup)
	if c.setup != nil {
		changes = append(changes, c.setup)
	}
	n := startNode(t, changes...)
	if c.before != nil {
		c.before(n)
	}
	r := c.send(n)
	if strconv.Itoa(r.status) != status {
		t.Fatalf("status %d: %s", r.status, r.body)
	}
	if r.status == 101 || r.status == 204 || r.status == 304 { // responses with these statuses have no body
		return
	}
	got, _, _ := strings.Cut(r.header.Get("Content-Type"), ";")
	if !slices.Contains(media, got) {
		t.Fatalf("content type %q, want %q", got, media)
	}
	if !strings.HasSuffix(got, "json") || got == "application/x-ndjson" {
		return
	}
	schema, err := schemas.Compile(at + "/content/" + strings.ReplaceAll(got, "/", "~1") + "/schema")
	if err != nil {
		t.Fatal(err)
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader([]byte(r.body)))
	if err != nil {
		t.Fatalf("%s: %v", r.body, err)
	}
	if err := schema.Validate(document); err != nil {
		t.Errorf("%s: %v", r.body, err)
	}
}

// Every operation rejects requests that a web page of another site could send.
func TestEveryOperationRejectsForeignRequests(t *testing.T) {
	n := startNode(t)
	d := want[description](t, n.tcp.do("GET", "/v1/openapi.json", ""), 200)
	for path, operations := range d.Paths {
		for method, operation := range operations {
			method, path := strings.ToUpper(method), strings.Replace(path, "{key}", "app/x", 1)
			if operation.OperationID == "rollback" {
				path += "?to=0" // a required parameter
			}
			if operation.Responses["403"].Content == nil {
				t.Errorf("%s does not document 403", operation.OperationID)
			}
			problem(t, n.tcp.do(method, path, "{}", "Host: evil.example"), 403, "forbidden_host")
			problem(t, n.tcp.do(method, path, "{}", "Origin: http://evil.example"), 403, "forbidden_origin")
			if operation.RequestBody == nil {
				continue
			}
			if operation.Responses["415"].Content == nil {
				t.Errorf("%s does not document 415", operation.OperationID)
			}
			refused := n.tcp.do(method, path, "{}", "Content-Type: text/plain")
			problem(t, refused, 415, "unsupported_content_type")
			if accepts := refused.header.Get("Accept-Patch"); strings.Contains(accepts, "json") != strings.EqualFold(method, "PATCH") {
				t.Errorf("%s %s: Accept-Patch: %q", method, path, accepts)
			}
		}
	}
	if rev := n.store.View().Rev(); rev.Rev != 0 {
		t.Errorf("revision %s: a foreign request has written", rev)
	}
}
