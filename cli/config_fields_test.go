package cli

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/gateway/spec/fieldguide"
	"grapevine/internal/testing/testutil"
)

// The manual doesn't list the other names of a task, so only this search leads from them to the task.
func TestFieldsFindsTasksByOtherNames(t *testing.T) {
	testutil.Extended(t)
	for _, task := range fieldguide.Tasks {
		for word := range strings.FieldsSeq(task.Words) {
			r := call("", "config", "fields", word)
			namesKind := strings.HasPrefix(r.stdout, "KIND") // such as instance, whose fields are shown instead
			if !namesKind && !strings.Contains(r.stdout, task.Title) {
				t.Errorf("%s: got %+v, want the task %q", word, r, task.Title)
			}
		}
	}
}

func TestFields(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{
		"":                             "gateway/policies/{name}",
		"config":                       "config.tracing",
		"routes":                       "Access control:\n  ipAllowList",
		"gateway/config/cors":          "exposeHeaders",
		"file":                         "node.region",
		"routes.retry":                 "routes.retry.budgetPercent  (number, 1..100; default: 20)",
		"Route retry.budget_percent":   "'retry.attempts=2,",
		"clusters.destinations.weight": "destinations.a.weight=3",
		"routes.sticky":                "affinity.cookie=",
		"PROXY-READ-TIMEOUT":           "'timeout=2m'",
		"rate limiting":                "limits.rate=",
		"health checks":                "health.active.path=",
		"slowstart":                    "clusters.slowStart",
		"opentelemetry collector":      "config.tracing.endpoint",
		"mtls":                         "routes.clientCertificate",
		"sticky cookie":                "clusters.affinity.cookie  (",
		"regex rewrite":                "routes.rewrite.to  (",
		"tasks":                        "compression=on",
		"--schema":                     string(spec.Schema()),
	} {
		if r := call("", words("config fields "+query)...); r.exit != 0 || !strings.Contains(r.stdout, want) {
			t.Errorf("%s: got %+v, want %q", query, r, want)
		}
	}
	for query, want := range map[string]string{
		"set a route": "forward a path", "add route": "forward a path", "new route": "forward a path", "register a service": "announce a service", "join a node": "join a node",
		"add a node": "join a node", "maintenance mode": "put a service into maintenance", "roll back": "roll back", "drain a server": "drain a backend",
		"upstream timeout": "set the timeout for a response", "backend timeout": "set the timeout for a response", "enable gzip": "compress",
		"reboot a node": "take a host out", "reboot": "take a host out", "cordon": "take a host out", "proxy_pass": "forward a path",
	} {
		if r := call("", words("config fields "+query)...); !strings.HasPrefix(r.stdout, "Example to "+want) {
			t.Errorf("%s: got %+v, want %q first", query, r, want)
		}
	}
	for _, query := range []string{"paint a service", "translate requests", "floating ip"} {
		if r := call("", words("config fields "+query)...); r.exit != command.ExitNotFound {
			t.Errorf("%s: got %+v, want nothing", query, r)
		}
	}
	for typed, want := range map[string]string{"stikcy": `"sticky"`, "routes.retyr": `"routes.retry"`} {
		if r := call("", "config", "fields", typed); r.exit != command.ExitNotFound || !strings.Contains(r.stderr, want) {
			t.Errorf("%s: got %+v", typed, r)
		}
	}
	var got struct {
		Fields []struct{ Name, Default string }
	}
	r := call("", words("config fields routes.retry.on -o json")...)
	if json.Unmarshal([]byte(r.stdout), &got) != nil || len(got.Fields) != 1 || got.Fields[0].Default != "connect" {
		t.Errorf("as JSON: got %+v", r)
	}
}

// Each command is found by its summary, and by the words of its name in reverse order.
func TestSearchFindsEachCommand(t *testing.T) {
	testutil.Extended(t)
	queries := map[string]string{"revoke token": "token revoke", "remove node": "leave", "backup": "snapshot save"}
	for _, row := range command.CommandRows(tree(), nil) {
		summary, _, _ := strings.Cut(row[1], ";")
		queries[strings.ReplaceAll(summary, "--", "")] = row[0]
		name := slices.DeleteFunc(strings.Fields(row[0]), func(word string) bool { return word != strings.ToLower(word) })
		slices.Reverse(name)
		if len(name) > 1 {
			queries[strings.Join(name, " ")] = row[0]
		}
	}
	for query, want := range queries {
		if r := call("", "config", "fields", query); !strings.Contains(r.stdout, "  agent "+want) {
			t.Errorf("%q doesn't find agent %s: %.400s%s", query, want, r.stdout, r.stderr)
		}
	}
}

func TestUnknownFieldLeadsToTheRightOne(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		"requestHeaders.X-Env=a": "transforms.request", "allow=10.0.0.1": "ipAllowList", "cache.ttl=1m": "cache.lifetime",
		"cache.maxAge=1m": "cache.lifetime", "sticky=on": "affinity", "host=a.test": "hosts", "retries=2": "retry.attempts",
		"cache.origins=a": "routes.cache", "pathology=a": "routes",
	} {
		said := call("", "config", "set", "gateway/routes/a", "path=/a,cluster=c,"+value).stderr
		if strings.Contains(said, "cors") || strings.Contains(said, `"path"`) {
			t.Errorf("%s leads to another feature: %s", value, said)
		}
		_, next, _ := strings.Cut(strings.TrimSuffix(said, ". Nothing was written.\n"), "; see agent ")
		if shown := call("", words(next)...).stdout; !strings.Contains(said, want) || !strings.Contains(shown, want) {
			t.Errorf("%s: got %s and then %s, want %s in both", value, said, shown, want)
		}
	}
}

func TestCompletionOfFields(t *testing.T) {
	for _, c := range []struct{ key, typed, want string }{
		{"routes/a", "retr", "retry."},
		{"routes/a", "cac", "cache. cache="},
		{"routes/a", "cache=o", "cache=on cache=off"},
		{"routes/a", "path=/a,retry.a", "path=/a,retry.attempts="},
		{"routes/a", "@", ""},
		{"clusters/a", "destinations.b.status=dr", "destinations.b.status=draining"},
		{"config/logging", "level=d", "level=debug"},
	} {
		if got := strings.Join(complete(t, "config", "set", "gateway/"+c.key, c.typed), " "); got != c.want {
			t.Errorf("%s %s: got %q, want %q", c.key, c.typed, got, c.want)
		}
	}
}
