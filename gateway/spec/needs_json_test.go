package spec

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"grapevine/gateway/spec/syntax"
)

func TestRefusedShorthandShowsJSONThatWorks(t *testing.T) {
	const key, stored = "gateway/routes/a", `{"path":"/a","cluster":"c","labels":{"x":"y"}}`
	for _, wrong := range []string{
		"headers=[name=X-Beta,value=1]", "headers.name=X-Beta,headers.value=1", "headers=[{name: X-Beta, value: 1}]", "headers[0].name=a",
		"query=a", "auth.claims.type=role", "redirects.to=/b", "replaceLocation.from=/", "labels.example.com=a",
	} {
		_, err := Merge(key, []byte(stored), []byte(wrong), FormShorthand)
		_, example, found := strings.Cut(fmt.Sprint(err), "in JSON, as in ")
		if !found {
			t.Errorf("%s: %v", wrong, err)
		} else if _, err := Merge(key, []byte(stored), []byte(example), FormJSON); err != nil {
			t.Errorf("%s: %s: %v", wrong, example, err)
		}
	}
}

func TestEachListOfFieldsHasAValidExample(t *testing.T) {
	for _, p := range plans {
		for _, f := range p.fields {
			if f.typ.Kind() != reflect.Slice || plans[f.typ.Elem()] == nil {
				continue
			}
			example := strings.Replace(itemExamples[f.typ], "SHA-256 OF THE TOKEN", strings.Repeat("a", 64), 1)
			tree, malformed := syntax.Source{}.JSON([]byte("[" + example + "]"))
			if example == "" || len(malformed) > 0 {
				t.Fatalf("%s: the example is %q: %v", f.typ, example, malformed)
			}
			var d decoder
			d.value(tree, reflect.New(f.typ).Elem(), f.name, f)
			if len(d.faults) > 0 {
				t.Errorf("%s: %v", example, inOrder(d.faults))
			}
		}
	}
}
