package api_test

import (
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"grapevine/gateway/spec"
)

// The value of a free key can be anything, so each value is also compared with its own type.
func TestValuesMatchDescription(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	parse := func(text string) any {
		value, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
	schemas := jsonschema.NewCompiler()
	if err := schemas.AddResource("file:///openapi.json", parse(n.tcp.do("GET", "/v1/openapi.json", "").body)); err != nil {
		t.Fatal(err)
	}
	response := schemas.MustCompile("file:///openapi.json#/paths/~1v1~1kv~1%7Bkey%7D/get/responses/200/content/application~1json/schema")
	for _, c := range []struct{ name, key, value, wrong string }{
		{"Route", "routes/a", `{"path":"/a","backends":["http://127.0.0.1:1"],"timeoutMs":500}`, `{"path":"/a","enabled":"on"}`},
		{"Cluster", "clusters/b", `{"destinations":{"a":"http://127.0.0.1:1"}}`, `{"loadBalancing":"${WAY}"}`},
		{"Consumer", "consumers/a", `{"routes":["*"],"keys":["` + strings.Repeat("a", 64) + `"]}`, `{"keys":1}`},
		{"Policy", "policies/a", `{"limit":5}`, `{"limit":"5"}`},
		{"Compression", "config/compression", `{"enabled":"on"}`, `{"path":"/"}`},
	} {
		key := "gateway/" + c.key
		if r := n.tcp.do("PUT", "/v1/kv/"+key, c.value, "Content-Type: application/json"); r.status >= 300 {
			t.Fatal(r.body)
		}
		own := schemas.MustCompile("file:///openapi.json#/components/schemas/Config" + c.name)
		got := n.tcp.do("GET", "/v1/kv/"+key, "").body
		forReaders, _ := spec.HideCredentials(key, []byte(got))
		for _, err := range []error{response.Validate(parse(got)), own.Validate(parse(got)), own.Validate(parse(string(forReaders)))} {
			if err != nil {
				t.Errorf("%s: %v", got, err)
			}
		}
		if own.Validate(parse(c.wrong)) == nil {
			t.Errorf("%s accepts %s", c.name, c.wrong)
		}
	}
}
