package yamltext

import (
	"errors"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestFields(t *testing.T) {
	for text, want := range map[string]string{
		"m: {a: 1, <<: {a: 2, b: 3}}":                 "a=1 b=3",
		"m: {<<: [{a: 1}, {a: 2, b: 3}], c: 4}":       "c=4 a=1 b=3",
		"d: &d {a: 1, <<: {b: 2}}\nm: {<<: [*d, *d]}": "a=1 b=2",
		"m: {<<: {a: 1, a: 2}}":                       "a=1 a=2",
		"m: {a: 1, <<: text}":                         "a=1 line 1: << must have a map, or a list of maps",
		"m: &m {a: 1, <<: *m}":                        "a=1 too much",
	} {
		var document yaml.Node
		if err := yaml.Unmarshal([]byte(text), &document); err != nil {
			t.Fatal(err)
		}
		var got []string
		top := document.Content[0].Content
		spend := func(_ *yaml.Node, depth int) error {
			if depth > 10 {
				return errors.New("too much")
			}
			return nil
		}
		err := Fields(top[len(top)-1], 0, spend, func(name, value *yaml.Node, _ int) error {
			got = append(got, name.Value+"="+value.Value)
			return nil
		})
		if err != nil {
			got = append(got, err.Error())
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
