package openapi

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

const pets = `{"openapi":"3.0.3","servers":[{"url":"http://internal/{v}","variables":{"v":{"default":"v1"}}}],
"security":[{"oauth":["a"],"key":[]}],
"paths":{"/pets":{"parameters":[{"$ref":"#/components/parameters/Page"}],
  "get":{"operationId":"list","responses":{"default":{
    "links":{"l":{"operationRef":"#/paths/~1pets/put","parameters":{"operationId":"a"},"requestBody":{"security":"b"}}},"content":{"a":{"schema":{"$ref":"#/components/schemas/Pet"}}}}}},
  "put":{"security":[],"parameters":[{"in":"query","name":"page"}],"responses":{"200":{"$ref":"#/paths/~1pets/get/responses/default"}}},
  "delete":{"requestBody":{"$ref":"#/components/requestBodies/Hidden"}}}},
"components":{"parameters":{"Page":{"in":"query","name":"page"}},"requestBodies":{"Hidden":{}},
  "securitySchemes":{"oauth":{"type":"oauth2"},"key":{"type":"apiKey","name":"K","flows":{"password":{"scopes":{"operationId":"c"}}}}},
  "schemas":{"Cat":{"allOf":[{"$ref":"#/components/schemas/Pet"}]},
    "Pet":{"discriminator":{"propertyName":"kind"},"example":{"nullable":true,"$ref":"#/components/schemas/Pet"},"properties":{
      "value":{"$ref":"#/components/schemas/Pet"},
      "one":{"nullable":true,"oneOf":[{}]},"typed":{"nullable":true,"type":"object","allOf":[{}]},"ref":{"nullable":true,"$ref":"x"},
      "id":{"type":"integer","nullable":true,"maximum":9223372036854775807,"exclusiveMaximum":true}}}}}}`

func mergeOne(d *source) object {
	m := newMerger(&spec.OpenAPI{})
	m.add(&Service{Routes: []Route{{
		ID: "zoo", Spec: &spec.Route{PathRemovePrefix: "/zoo/{city}"},
		Serves: func(method, _, _ string) (Access, bool) {
			return Access{Provider: "main", Claims: []spec.Claim{{Type: "scope", Value: "read"}}}, method != "DELETE"
		},
	}}}, d)
	return m.merged
}

func TestMerge(t *testing.T) {
	d, err := newSource([]byte(pets))
	if err != nil {
		t.Fatal(err)
	}
	merged, err := parse(encode(mergeOne(d)))
	if err != nil {
		t.Fatal(err)
	}
	const path, pet = "#/paths/~1zoo~1{city}~1v1~1pets/", schemasRef + "zoo.Pet"
	for ref, want := range map[string]string{
		path + "get/operationId":        `"zoo.list"`,
		path + "get/security":           `[{"token-main":["read"],"zoo.key":[]}]`,
		path + "put/security":           `[{"token-main":["read"]}]`,
		path + "get/parameters/0/$ref":  `"#/components/parameters/zoo.Page"`,
		path + "put/parameters/1/name":  `"city"`,
		path + "delete":                 `null`,
		componentsRef + "requestBodies": `null`,
		pet + "/discriminator/mapping":  `{"Cat":"#/components/schemas/zoo.Cat"}`,
		pet + "/example":                `{"$ref":"` + pet + `","nullable":true}`,
		pet + "/properties/value/$ref":  `"` + pet + `"`,
		pet + "/properties/id":          `{"exclusiveMaximum":9223372036854775807,"type":["integer","null"]}`,
		pet + "/properties/one":         `{"anyOf":[{"oneOf":[{}]},{"type":"null"}]}`,
		pet + "/properties/typed":       `{"anyOf":[{"allOf":[{}]},{"type":"null"}],"type":["object","null"]}`,
		pet + "/properties/ref":         `{"anyOf":[{"$ref":"x"},{"type":"null"}]}`,

		path + "get/responses/default/links/l":                          `{"operationRef":"` + path + `put","parameters":{"operationId":"a"},"requestBody":{"security":"b"}}`,
		componentsRef + "securitySchemes/zoo.key/flows/password/scopes": `{"operationId":"c"}`,

		asText(merged.lookUp(path+"put/responses/200/$ref")) + "/content/a/schema/$ref": `"` + pet + `"`,
	} {
		if got, _ := json.Marshal(merged.lookUp(ref)); string(got) != want {
			t.Errorf("%s is %s, want %s", ref, got, want)
		}
	}
}

// Merging accepts any document, does not change it, and always has the same result.
func FuzzMerge(f *testing.F) {
	f.Add(pets)
	f.Add("openapi: 3.1.0\npaths: {/a: {get: {security: [1], tags: 2, parameters: [3], discriminator: {}}}}")
	f.Fuzz(func(t *testing.T, text string) {
		d, err := newSource([]byte(text))
		if err != nil {
			return
		}
		before, first := string(encode(d.document)), string(encode(mergeOne(d)))
		if string(encode(d.document)) != before || string(encode(mergeOne(d))) != first {
			t.Errorf("merging has changed the document, or has several results: %s", first)
		}
	})
}

func TestCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache, revision, served, fetches := NewCache(slog.New(slog.DiscardHandler)), "1", `{"swagger":"2.0"}`, 0
		send := func(x *exchange.Exchange, _ exchange.Bounds) error {
			fetches++
			if served == "" { // the service never responds
				<-x.Context().Done()
				return x.Context().Err()
			}
			x.Respond(200, "", []byte(served))
			return nil
		}
		after := func(pause time.Duration, wantFetches int, wantDocument bool) {
			t.Helper()
			<-time.After(pause)
			_, err := cache.Response(t.Context(), Request{Table: revision}, &spec.OpenAPI{}, func() []Service {
				return []Service{{ID: "zoo", Revision: revision, Instances: []Instance{{Send: send}}}}
			})
			if has := cache.documents["zoo"].document != nil; err != nil || fetches != wantFetches || has != wantDocument {
				t.Errorf("%d fetches, document %t, error %v; want %d, %t", fetches, has, err, wantFetches, wantDocument)
			}
		}
		after(0, 1, false)
		served = pets + strings.Repeat(" ", maxDocument)
		after(retryAfter-1, 1, false)
		after(1, 2, false)
		served = pets
		after(retryAfter, 3, true)
		after(spec.DefaultOpenAPICacheTTL-1, 3, true)
		after(1, 4, true)
		revision, served = "2", "<html>"
		after(0, 5, true)
		served = ""
		after(retryAfter, 6, true)
		after(slowRetryFactor*fetchTimeout-1, 6, true)
		after(1, 7, true)
	})
}

// repeat joins count copies of a text with commas. @ is replaced by the number of the copy.
func repeat(text string, count int) string {
	parts := make([]string, count)
	for i := range parts {
		parts[i] = strings.ReplaceAll(text, "@", strconv.Itoa(i))
	}
	return strings.Join(parts, ",")
}

// merged returns the response for services that serve these documents, and the log.
func merged(t *testing.T, routes int, documents ...string) (object, string) {
	t.Helper()
	var services []Service
	for i, text := range documents {
		s := Service{ID: fmt.Sprint("s", i), Instances: []Instance{{Send: func(x *exchange.Exchange, _ exchange.Bounds) error {
			x.Respond(200, "", []byte(text))
			return nil
		}}}}
		for j := range routes {
			id := fmt.Sprintf("%s-%d", s.ID, j)
			s.Routes = append(s.Routes, Route{
				ID: id, Spec: &spec.Route{PathRemovePrefix: spec.Path("/" + id)},
				Serves: func(_, _, _ string) (Access, bool) { return Access{}, true },
			})
		}
		services = append(services, s)
	}
	var log strings.Builder
	cache := NewCache(slog.New(slog.NewTextHandler(&log, nil)))
	cache.refresh(services, time.Minute)
	return cache.merge(services, &spec.OpenAPI{}), log.String()
}

func TestDocumentThatExpandsIsLeftOut(t *testing.T) {
	long, operations := strings.Repeat("x", 100_000), repeat(`"/@":{"get":{}}`, 1000)
	for name, c := range map[string]struct {
		fields, problem string
		routes          int
	}{
		"path items": {`"paths":{` + repeat(`"/@":{"$ref":"#/p"}`, 1000) + `},"p":{"get":{"description":"` + long + `"}}`, "limit of 16 MiB", 1},
		"security":   {`"paths":{` + operations + `},"security":[{"a":["` + long + `"]}]`, "limit of 16 MiB", 1},
		"base path":  {`"paths":{` + repeat(`"/@":{"get":{}}`, 3000) + `},"servers":[{"url":"/` + long[:8000] + `"}]`, "limit of 16 MiB", 1},
		"routes":     {`"paths":{"/":{"get":{"x":{"$ref":"#/p"}}}},"p":"` + long + `"`, "limit of 16 MiB", 200},
		"variables":  {`"servers":[{"url":"` + strings.Repeat("{a}", 100) + `","variables":{"a":{"default":"` + long + `"}}}]`, "limit of 8192 bytes", 1},
		"values":     {`"x":[` + strings.Repeat("0,", maxValues) + `0]`, "more than 500000 values", 1},
	} {
		result, log := merged(t, c.routes, `{"openapi":"3.1.0",`+c.fields+`}`, `{"openapi":"3.1.0","paths":{"/a":{"get":{}}}}`)
		paths, omitted := asObject(result["paths"]), asObject(result["x-omitted-routes"])
		if len(paths) != c.routes || paths["/s1-0/a"] == nil || len(omitted) != c.routes || !strings.Contains(log, c.problem) {
			t.Errorf("%s: %d paths and %d omitted routes, want %d each; log %.300q", name, len(paths), len(omitted), c.routes, log)
		}
	}
}

func TestLimitOfAllServices(t *testing.T) {
	large := `{"openapi":"3.1.0","paths":{` + repeat(`"/@":{"$ref":"#/p"}`, 140) + `},"p":{"get":{"summary":"` + strings.Repeat("x", 100_000) + `"}}}`
	result, _ := merged(t, 1, slices.Repeat([]string{large}, 5)...)
	if omitted := asObject(result["x-omitted-routes"]); len(omitted) != 1 || !strings.Contains(asText(omitted["s4-0"]), "limit of 64 MiB") {
		t.Errorf("omitted: %v, want the last service", omitted)
	}
}

func TestYAMLEqualsJSON(t *testing.T) {
	d, err := newSource([]byte(`{"openapi":"3.1.0","paths":{"/a":{"get":{"responses":{"200":{}},"example":[[1,[]],[{"a":null,"b-":[true]}],
		"true","no","1.0","a: b","a #b","-","a-","","two\nlines\u007f","é",1.5e3,{"<<":{"null":"x "}}]}}}}`))
	if err != nil {
		t.Fatal(err)
	}
	result := mergeOne(d)
	text := yamlStyle.Append(nil, result)
	want, _ := parse(encode(result))
	if got, err := parse(text); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("error %v, or another value in:\n%s", err, text)
	}
}
