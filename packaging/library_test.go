package packaging

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const embeds = `package main

import (
	"fmt"

	"grapevine/announce"
	"grapevine/gateway"
	"grapevine/kv"
)

func main() {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		panic(err)
	}
	g := gateway.New(gateway.Options{Source: store, Keeper: store})
	fmt.Println(g.Load(), announce.Config{Route: "shop"}.Route)
}
`

const announces = `package main

import (
	"fmt"

	"grapevine/announce"
)

func main() { fmt.Println(announce.Config{Route: "shop"}.Route) }
`

// Programs in other modules can use the packages gateway and announce. The test uses both ways that docs/guides/embed.md
// describes.
func TestOtherModuleUsesPackages(t *testing.T) {
	needPackages(t)
	source := clone(t)
	folder := filepath.Dir(source)
	commit := strings.TrimSpace(run(t, source, "git", "rev-parse", "HEAD"))
	for _, test := range []struct{ name, program, replacement, want string }{
		{"gateway", embeds, "../grapevine", "<nil> shop\n"},
		{"announce", announces, "git.invalid/grapevine.git@" + commit, "shop\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(folder, test.name)
			if err := os.Mkdir(dir, 0o755); err != nil {
				t.Fatal(err)
			}
			for name, text := range map[string]string{"go.mod": "module example.com/shop\n\ngo 1.26.0\n", "main.go": test.program} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			// With these variables, git reads the local bare clone instead of a server. GIT_ALLOW_PROTOCOL must also
			// contain https, because Go requires it.
			server := []string{
				"GOPRIVATE=git.invalid", "GIT_ALLOW_PROTOCOL=https:file",
				"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + folder + "/.insteadOf", "GIT_CONFIG_VALUE_0=https://git.invalid/",
			}
			tool := func(args ...string) string {
				t.Helper()
				return run(t, dir, "env", append(append(server, "go"), args...)...)
			}
			tool("mod", "edit", "-require=grapevine@v0.0.0", "-replace=grapevine="+test.replacement)
			tool("mod", "tidy")
			if out := tool("run", "."); out != test.want {
				t.Errorf("the program prints %q, want %q", out, test.want)
			}
		})
	}
}
