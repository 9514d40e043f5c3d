package announcing_test

import (
	"slices"
	"strings"
	"testing"

	"grapevine/agent/announcing"
	"grapevine/gateway/announced/endpoints"
)

func TestListsOfEndpointsAreSharedAndDeleted(t *testing.T) {
	bubble(t, func(t *testing.T, n *node) {
		wantLists := func(want ...string) {
			t.Helper()
			var got []string
			for entry := range n.store.View().Under(endpoints.Prefix) {
				got = append(got, string(entry.Value))
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("stored %s, want %s", got, want)
			}
		}
		const a, b = `[{"path":"/a"}]`, `[{"path":"/b"}]`
		one := n.announce("one", `,"endpoints":`+a)
		n.announce("two", `,"endpoints":`+a)
		one.Close()
		wantLists(a)
		two := n.announce("two", `,"endpoints":`+b)
		wantLists(b)
		two.Close()
		wantLists()
		n.announce("one", `,"claims":[{"type":"c"}],"endpoints":[{"path":"/a","allowAnonymous":true},{"path":"/b"}]`)
		wantLists(`[{"allowAnonymous":true,"path":"/a"},{"claims":[{"type":"c"}],"path":"/b"}]`)
	})
}

func TestInvalidEndpoints(t *testing.T) {
	for fields, want := range map[string]string{
		`"path":"/","endpoints":[{"path":"/"}]`:                         "must begin with a literal",
		`"path":"/a","endpoints":[{"path":"/{x}"},{"path":"/{y}"}]`:     "same requests as endpoints[0]",
		`"path":"/a","endpoints":[{"path":"/a","method":"*"}]`:          "must be one method",
		`"path":"/a","endpoints":[{"path":"/a","claim":[]}]`:            `unknown field "claim"`,
		`"path":"/a","endpointsDigest":"0"`:                             "is set by the agent",
		`"path":"/a","openapi":"http://other.test/doc"`:                 "must be a path",
		`"path":"/a","description":"` + strings.Repeat("x", 5000) + `"`: "larger than 4096",
	} {
		_, err := announcing.Parse([]byte(`{"routeId":"r","address":"http://r.test",` + fields + `}`))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: got %v, want %q", fields, err, want)
		}
	}
}
