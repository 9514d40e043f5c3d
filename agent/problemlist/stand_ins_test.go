package problemlist

import (
	"strings"
	"testing"

	"grapevine/gateway/upstream"
)

func TestStandingIn(t *testing.T) {
	for _, c := range []struct{ drained, other, want string }{
		{upstream.UseYes, upstream.UseNo, "host"},
		{upstream.UseYes, upstream.UseLast, "host"},
		{upstream.UseYes, upstream.UseYes, ""},
		{upstream.UseLast, upstream.UseYes, ""},
		{upstream.UseNo, upstream.UseNo, ""},
	} {
		destinations := []upstream.ForwardDestination{{Instance: "a", Use: c.drained}, {Instance: "b", Use: c.other}}
		if got := strings.Join(standingIn(destinations, map[string]string{"a": "host"}), " "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
