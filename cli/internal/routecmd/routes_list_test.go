package routecmd

import (
	"strings"
	"testing"

	"grapevine/cli/internal/command"
	"grapevine/gateway"
)

func TestRouteTable(t *testing.T) {
	routes := []gateway.RouteStatus{
		{ID: "a", Hosts: []string{"x.test", "*.y.test"}, Path: "/a", Target: "cluster a", Source: "static", State: "live"},
		{ID: "b", Order: -1, Path: "/b", Target: "http://h:80", Source: "operator", Rev: "1.12", State: "invalid", Problem: `timeout "x": not a duration`, ServingRev: "1.9"},
		{ID: "c", Path: "/c", Source: "operator", Rev: "1.13", State: "invalid", Problem: "auth: unknown provider"},
		{ID: "d", Path: "/d", Target: "http://h:80", Source: "static", State: "shadowed", Problem: "an operator route has the id"},
	}
	want := "" +
		"ID  ORDER  HOST             PATH  TARGET       SOURCE    REV  STATE\n" +
		"a   0      x.test,*.y.test  /a    cluster a    static    -    live\n" +
		"b   -1     -                /b    http://h:80  operator  12   INVALID: timeout \"x\": not a duration (revision 9 is served)\n" +
		"c   0      -                /c    -            operator  13   INVALID: auth: unknown provider (answers 503)\n" +
		"d   0      -                /d    http://h:80  static    -    shadowed: an operator route has the id\n"
	var b strings.Builder
	if err := routeTable(routes).Write(&b, command.Style{}); err != nil || b.String() != want {
		t.Errorf("got %v\n%swant\n%s", err, b.String(), want)
	}
	b.Reset()
	if err := routeTable(routes).Write(&b, command.Style{Colour: true}); err != nil || !strings.Contains(b.String(), "\x1b[31mINVALID: auth: unknown provider (answers 503)\x1b[0m\n") {
		t.Errorf("in colour: %v\n%q", err, b.String())
	}
}
