package docker

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/announce/announcetest"
	"grapevine/internal/testing/dockertest"
	"grapevine/internal/testing/testutil"
)

// labelsOf adds the prefix to a list of NAME=VALUE. "@" stands for "routes.ui.".
func labelsOf(text string) map[string]string {
	labels := map[string]string{}
	for pair := range strings.FieldsSeq(strings.ReplaceAll(text, "@", "routes.ui.")) {
		name, value, _ := strings.Cut(pair, "=")
		labels[prefix+name] = value
	}
	return labels
}

func TestLabelsOfRoutes(t *testing.T) {
	for _, c := range [][2]string{
		{"path=/a @path=/b @port=81", "2 shop-ui []/b http://10.9.0.2:81"},
		{"route=app port=82 @host=b", "1 app-ui [b] http://10.9.0.2:82"},
		{"host=a @path=/b", "2 shop-ui [a]/b"},
		{"host=a path=/a @host=b", "2 shop-ui [b] http"},
		{"address=http://x @path=/b @port=81", "http://10.9.0.2:81"},
		{"path=/a @enable=false", "1 shop []/a"},
		{"require-auth=true @path=/b @allow-anonymous=false", "auth=true"},
		{"require-auth=true @path=/b @require-auth=false", "auth=false"},
		{"allow-anonymous=true @path=/b @require-auth=true", "auth=true anonymous=false"},
		{`claims=a=1 @path=/b @claims=[{"type":"b","value":"2"}]`, "[{a 1 []} {b 2 []}]"},
		{"path=/a endpoints=/x @path=/b", "endpoints=1"},
		{"path=/a endpoints=/x @path=/b @port=81", "endpoints=0"},
		{"require-auth=true @path=/b @allow-anonymous=true", "inherits from the container"},
		{"path=/a @path=/b @requireaut=true", "grapevine.routes.ui.requireaut=true: unknown label"},
		{"requireaut=true @path=/b", "unknown label"},
		{"path=/a @port=81", "needs the label path or host"},
		{"path=/a routes.path=/b", "must be like"},
		{"@path=/b @route=x", "has no label route"},
		{"path=/a @path=/b @instance=x", "same instance id"},
		{"@path=/b route=" + strings.Repeat("a", 61), "up to 63"},
	} {
		routes, err := describeRoutes(containerOf(t, labelsOf(c[0]), onePort), "10.0.0.1", "front")
		got := fmt.Sprint(err)
		for _, s := range routes {
			got = fmt.Sprintf("%d %s %s%s %s auth=%t anonymous=%t %v endpoints=%d",
				len(routes), s.Route, s.Hosts, s.Path, s.Address, s.RequireAuth, s.AllowAnonymous, s.Claims, len(s.Endpoints))
		}
		if !strings.Contains(got, c[1]) {
			t.Errorf("%s: got %s, want %s", c[0], got, c[1])
		}
	}
}

func TestRoutesStopTogether(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*host){
		"signal":    func(h *host) { h.docker.Kill("a", 15) },
		"crash":     func(h *host) { h.docker.Die("a") },
		"unhealthy": func(h *host) { h.docker.SetHealth("a", "unhealthy") },
		"withdrawn": func(h *host) { h.agent.Send("shop-ui", "withdrawn", "no grant covers it") },
	} {
		t.Run(name, func(t *testing.T) {
			h := start(t)
			h.stop()
			c := shop("a", "1001")
			c.Labels = labelsOf("route=shop routes.api.path=/a @path=/b")
			h.docker.Run(c)
			h.watch()
			h.announced("shop-api/a http://10.0.0.1:1001", "shop-ui/a http://10.0.0.1:1001")
			stop(h)
			h.announced()
		})
	}
}

func TestProtectedRouteIsAnnouncedFirst(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.agent.Refuse(&announcetest.Problem{Status: 403, Code: "denied", Detail: "no grant"})
	c := shop("a", "1001")
	c.Labels = labelsOf("route=shop path=/a/{**rest} @path=/a/ui @require-auth=true")
	h.docker.Run(c)
	h.logged("no grant")
	testutil.Contains(t, h.log.String(), `no grant" route=shop-ui`)
}

func TestNextContainerGetsAStoppedOnesAddress(t *testing.T) {
	t.Parallel()
	h := start(t)
	run := func(id string) {
		h.docker.Run(dockertest.Container{ID: id, Name: id, Labels: labelsOf("network=web port=80 path=/" + id), Networks: map[string]string{"web": ""}})
	}
	run("a")
	h.announced("a/a http://172.18.0.2:80")
	h.docker.Die("a")
	run("b")
	h.docker.Restart("a")
	h.announced("a/a http://172.18.0.3:80", "b/b http://172.18.0.2:80")
}

func TestLabelsOfTraefikAreMentionedOnce(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.docker.Run(dockertest.Container{ID: "w", Name: "wiki", Labels: map[string]string{"traefik.enable": "true"}})
	h.logged("container=wiki")
	h.docker.Cycle("w")
	h.docker.Run(dockertest.Container{ID: "d", Name: "db", Labels: map[string]string{"traefik.enable": "false"}})
	h.docker.Run(shop("a", "1001"))
	h.announced("shop/a http://10.0.0.1:1001")
	if n := h.logged("import --from traefik"); n != 1 {
		t.Errorf("logged %d times", n)
	}
}

func TestAdviceInAContainer(t *testing.T) {
	c := containerOf(t, labelsOf("@path=/a"), onePort)
	_, err := describeRoutes(c, "10.0.0.1", "")
	if got := fmt.Sprint(adviseNetwork(err, c)); !strings.Contains(got, "--docker-network") || strings.Contains(got, "-p ") {
		t.Error(got)
	}
}
