package access_test

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
)

const (
	privateAdmin  = "admin ADMIN, TO, listeners: [internal]\n"
	notFound      = ", caseInsensitive: true, respond: {status: 404}\n"
	notFoundAdmin = "no ADMIN" + notFound
)

// startWithHostService announces the service web for all paths of a.test.
func startWithHostService(t *testing.T, file, keys string) *gatewaytest.Fixture {
	return startWithServices(t, file, keys, `web/1 /{**r} hosts ["a.test"]`)
}

func TestFixedErrorsAndServices(t *testing.T) {
	const warned = " warned"
	// want has the statuses of /admin/x, /ADMIN/x and /admin/y.
	for name, c := range map[string]struct{ file, keys, want string }{
		"404":                  {"", privateAdmin + notFoundAdmin, "404 404 404"},
		"410":                  {"", privateAdmin + "no ADMIN, caseInsensitive: true, respond: {status: 410}", "404 404 404"},
		"403":                  {"", privateAdmin + "no ADMIN, caseInsensitive: true, respond: {status: 403}", "403 403 403"},
		"403 for one method":   {"", privateAdmin + "no ADMIN, order: -1, methods: [PUT], respond: {status: 403}", "404 404 404"},
		"no error":             {"", privateAdmin + "no ADMIN, respond: {}", "200 200 200"},
		"one case":             {"", privateAdmin + "no ADMIN, respond: {status: 404}", "404 404 404"},
		"expression":           {"", privateAdmin + "no pathRegex: '/admin/[xy]'" + notFound, "404 404 404"},
		"private expression":   {"", "admin pathRegex: '/Admin(/.*)?', TO, listeners: [internal]\n" + notFoundAdmin, "404 404 404"},
		"expired":              {"", privateAdmin + "no ADMIN, activeUntil: '2001-01-01T00:00:00Z'" + notFound, "404 404 404"},
		"replaced":             {"routes: {web: {path: '/admin/{**r}'" + strings.TrimSpace(notFound) + "}}", privateAdmin, "404 404 404"},
		"generated route":      {"", privateAdmin + notFoundAdmin + "k hosts: [a.test], order: -1, ALL, respond: {}, managedBy: kubernetes", "404 404 404"},
		"wider than private":   {"", "admin path: /admin/x, TO, listeners: [internal]\n" + notFoundAdmin, "404 404 200" + warned},
		"other private host":   {"", "admin hosts: [b.test], ADMIN, TO, listeners: [internal]\n" + notFoundAdmin, "200 200 200" + warned},
		"lifted by another":    {"", privateAdmin + notFoundAdmin + "y path: /admin/y, TO", "404 404 200"},
		"catch-all":            {"", "admin hosts: [a.test], ALL, TO, listeners: [internal]\nno hosts: [a.test], order: 1, ALL" + notFound, "200 200 200"},
		"catch-all regex":      {"", privateAdmin + "no pathRegex: '/.*'" + notFound, "200 200 200"},
		"404 alone":            {"", notFoundAdmin, "200 200 200" + warned},
		"merged service":       {"", notFoundAdmin + "web hosts: [a.test], ALL, cluster: web, inheritAccess: true", "200 200 200" + warned},
		"404 that comes first": {"", "no ADMIN, order: -1" + notFound, "404 404 404"},
		"403 alone":            {"", "no ADMIN, respond: {status: 403}", "403 403 403"},
	} {
		t.Run(name, func(t *testing.T) {
			f := startWithHostService(t, c.file, c.keys)
			status := func(path string) int { return f.Raw("GET " + path + " HTTP/1.1\nHost: a.test\n\n").StatusCode }
			got := fmt.Sprint(status("/admin/x"), status("/ADMIN/x"), status("/admin/y"))
			_, notices := f.Gateway.Effective("web")
			if strings.Contains(fmt.Sprint(notices), `route "no" answers with 404`) {
				got += warned
			}
			if got != c.want {
				t.Errorf("got %q, want %q; the notices are %q", got, c.want, notices)
			}
			if got := status("/cart"); got != 200 {
				t.Errorf("/cart: got %d, want 200", got)
			}
		})
	}
}

func TestServiceBelowADefault404IsNotWarned(t *testing.T) {
	f := startWithServices(t, "", notFoundAdmin, "web/1 /admin/x")
	f.WantStatus("/admin/x", 200)
	if _, notices := f.Gateway.Effective("web"); notices != nil {
		t.Errorf("got the notices %q", notices)
	}
}

func TestTokenCantLiftAReservationBehindAFixedError(t *testing.T) {
	const (
		own     = `{"path":"/admin/x","order":5,"respond":`
		refusal = "gateway/routes/admin reserves for other listeners"
	)
	f := startWithHostService(t, "", privateAdmin+notFoundAdmin)
	wantRefusal(f, withPrefixes, "routes/own", own+`{}}`, refusal)
	wantRefusal(f, withPrefixes, "routes/own", own+`{"status":404}}`, "")
	f.Put("gateway/routes/own", own+`{"status":404}}`)
	wantRefusal(f, withPrefixes, "routes/own", own+`{}}`, refusal)
}
