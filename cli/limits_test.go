package cli

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway/spec"
)

func TestLimitsOfImports(t *testing.T) {
	const deep = "nested deeper than 64 levels"
	for name, c := range map[string]struct{ text, problem string }{
		"yarp.json":    {strings.Repeat(`{"a":`, 100) + "1" + strings.Repeat("}", 100), deep},
		"yarp-2.json":  {`{"` + strings.Repeat("a:", 100) + `a":1}`, deep},
		"traefik.toml": {strings.Repeat("a.", 100) + "a = 1", deep},
		"traefik.yaml": {"a: &a " + strings.Repeat("x", 100_000) + "\nb: [" + strings.Repeat("*a,", 3000) + "]", "limit of 256 MiB"},
		"traefik.json": {`{"http":{"routers":{"r":{"rule":"` + strings.Repeat("!", 70_000) + `"}}}}`, "limit of 65536 bytes"},
	} {
		if _, err := convertAs(name, spec.Input{Name: name, Data: []byte(c.text)}); !strings.Contains(fmt.Sprint(err), c.problem) {
			t.Errorf("%s: got %.200v, want %q", name, err, c.problem)
		}
	}
}
