package announcecmd

import (
	"strings"
	"testing"

	"grapevine/announce"
	"grapevine/cli/internal/command"
)

// A refused announcement prints each fault once.
func TestAnnouncePrintsFaultsOnce(t *testing.T) {
	one := "gateway/instances/a/b: requireAuth: this version does not support it yet"
	two := "gateway/instances/a/b: tunnel: this version does not support it yet"
	for detail, want := range map[string]string{
		one:              "error: " + one + "\n",
		one + "\n" + two: "error: announcement: 2 faults\n  " + one + "\n  " + two + "\n",
	} {
		refused := &announce.RefusedError{Status: 422, Code: "invalid", Detail: detail}
		for range strings.Split(detail, "\n") {
			refused.Faults = append(refused.Faults, announce.Fault{Field: "f", Problem: "p"})
		}
		var b strings.Builder
		if code := command.Report(&b, command.Style{}, (&wrapper{}).failed(refused), command.Reads); code != command.ExitInvalid || b.String() != want {
			t.Errorf("exit %d\n%s", code, b.String())
		}
	}
}
