package yamltext_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"grapevine/internal/base/yamltext"
)

func TestAppend(t *testing.T) {
	style := yamltext.Style{
		Scalar: func(v any) string { return fmt.Sprint(v) },
		Expand: func(v any) any {
			if v == "expand" {
				return []any{1}
			}
			return v
		},
	}
	long := strings.Repeat("n", 1025)
	for text, want := range map[string]string{
		`1`:                         "1\n",
		`{"b":[],"a":{"c":1}}`:      "a:\n  c: 1\nb: []\n",
		`[{"a":1,"b":[2]},[3,4],5]`: "- a: 1\n  b:\n    - 2\n- - 3\n  - 4\n- 5\n",
		`{"a":"expand"}`:            "a:\n  - 1\n",
		`{"a":{"` + long + `":1}}`:  "a:\n  ? " + long + "\n  : 1\n",
	} {
		var value any
		if err := json.Unmarshal([]byte(text), &value); err != nil {
			t.Fatal(err)
		}
		if got := string(style.Append([]byte("#\n"), value)); got != "#\n"+want {
			t.Errorf("%s: got\n%s", text, got)
		}
	}
}
