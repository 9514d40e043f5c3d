package monitoring

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"grapevine/internal/testing/testutil"
)

func read(t *testing.T, file string) []byte {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func promtool(t *testing.T, args ...string) {
	t.Helper()
	testutil.UsesSources(t)
	testutil.Tool(t, "promtool")
	if out, err := exec.CommandContext(t.Context(), "promtool", args...).CombinedOutput(); err != nil {
		t.Fatalf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

type rule struct{ Alert, Expr string }

func alerts(t *testing.T) (all []rule) {
	t.Helper()
	var file struct{ Groups []struct{ Rules []rule } }
	if err := yaml.Unmarshal(read(t, "alerts.yaml"), &file); err != nil {
		t.Fatal(err)
	}
	for _, group := range file.Groups {
		all = append(all, group.Rules...)
	}
	return all
}

var labelValues = regexp.MustCompile(`^label_values\((.*), (\w+)\)$`)

// dashboardQueries returns the queries of the panels and variables as PromQL.
func dashboardQueries(t *testing.T) (queries []string) {
	t.Helper()
	var dashboard struct {
		Panels     []struct{ Targets []struct{ Expr string } }
		Templating struct {
			List []struct{ Name, Type, Query string }
		}
	}
	if err := json.Unmarshal(read(t, "dashboard.json"), &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("the dashboard has no panels: %v", err)
	}
	values := []string{"$__rate_interval", "5m"}
	for _, variable := range dashboard.Templating.List {
		values = append(values, "$"+variable.Name, ".*")
		if variable.Type == "query" {
			queries = append(queries, labelValues.ReplaceAllString(variable.Query, "count by ($2) ($1)"))
		}
	}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, target.Expr)
		}
	}
	for i, query := range queries {
		if queries[i] = strings.NewReplacer(values...).Replace(query); strings.Contains(queries[i], "$") {
			t.Errorf("%s: a variable is not defined", query)
		}
	}
	return queries
}

func TestAlertsFire(t *testing.T) {
	promtool(t, "check", "rules", "alerts.yaml")
	promtool(t, "test", "rules", "testdata/alerts_test.yaml")
}

func TestAlertsAreTestedAndDocumented(t *testing.T) {
	for _, file := range []string{"testdata/alerts_test.yaml", "../../docs/reference/alarms.md"} {
		for _, r := range alerts(t) {
			if !strings.Contains(string(read(t, file)), r.Alert) {
				t.Errorf("%s lacks the alert %s", file, r.Alert)
			}
		}
	}
}

func TestDashboardQueriesAreValid(t *testing.T) {
	rules := []byte("groups:\n- name: dashboard\n  rules:\n")
	for i, query := range dashboardQueries(t) {
		rules = fmt.Appendf(rules, "  - {record: query%d, expr: %q}\n", i, query)
	}
	file := filepath.Join(t.TempDir(), "rules.yaml")
	if err := os.WriteFile(file, rules, 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "check", "rules", file)
}

func TestQueriesNeedNoSeriesThatTheManualDrops(t *testing.T) {
	advice := regexp.MustCompile(`regex: (.+)`).FindSubmatch(read(t, "../../docs/operations/monitoring.md"))
	if advice == nil {
		t.Fatal("the manual has no rule that drops series")
	}
	dropped := regexp.MustCompile(string(advice[1]))
	for _, file := range []string{"alerts.yaml", "dashboard.json"} {
		if use := dropped.Find(read(t, file)); use != nil {
			t.Errorf("%s uses %s", file, use)
		}
	}
}
