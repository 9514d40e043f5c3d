//go:build linux

package hosts

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/testutil"
)

func TestServiceOutlivesItsTokensAndAMistakenPolicy(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 3)
		first, file := nodes[0], filepath.Join(t.TempDir(), "token")
		renew := func(i int) {
			name := fmt.Sprint("renewal", i)
			output := first.cli("token", "create", name, "--role", "announce")
			token := regexp.MustCompile(`\S+` + name + `\S{20,}`).FindString(output)
			if err := os.WriteFile(file, []byte(token), 0o600); err != nil || token == "" {
				t.Fatal(err, output)
			}
		}
		everywhere := func(check func(n *node, path, want string)) {
			for _, n := range nodes {
				check(n, "/shop", "shop")
				check(n, "/blog", "blog")
			}
		}
		serves := func(n *node, path, want string) {
			if got := n.get(path); got != want {
				t.Errorf("%s answers %q during a renewal", n.url(path), got)
			}
		}
		awaitAbsence := func() {
			testutil.Eventually(t, "the instance is gone", func() bool { return strings.HasPrefix(first.get("/shop"), "no_") })
		}
		renew(0)
		shop := first.announce("shop", service("shop", ":9000"), "--port", "9000", "--api-token-file", file)
		blog := first.announce("blog", service("blog", ":9001"), "--port", "9001", "--api-token-file", file, "--tunnel")
		everywhere((*node).await)
		for i := range 3 {
			renew(i + 1)
			testutil.Eventually(t, "the new token is used", func() bool {
				everywhere(serves)
				return min(shop.Log.Count("with a new token"), blog.Log.Count("with a new token")) > i
			})
			first.cli("token", "revoke", fmt.Sprint("renewal", i))
			everywhere(serves)
		}

		first.cli("config", "set", "gateway/config/announce", "default=deny")
		awaitAbsence()
		first.cli("config", "set", "gateway/config/announce", "default=allow")
		everywhere((*node).await)

		first.cli("token", "revoke", "renewal3")
		awaitAbsence()
		renew(4)
		everywhere((*node).await)
	})
}
