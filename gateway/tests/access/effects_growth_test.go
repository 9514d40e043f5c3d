package access_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/analysis"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// changeOfCustomers writes a route for each of n customers. In its fields, # stands for the customer's number.
func changeOfCustomers(t *testing.T, before, route string, n int) analysis.Change {
	f := gatewaytest.Start(t, "")
	f.Txn(writesOf(t, before)...)
	earlier := f.Gateway.Table()
	var lines strings.Builder
	for i := range n {
		lines.WriteString(strings.ReplaceAll("c# "+route+"\n", "#", fmt.Sprint(i)))
	}
	f.Txn(writesOf(t, lines.String())...)
	return f.Gateway.Table().ChangeSince(earlier)
}

func isUnfinished(r analysis.Report) bool {
	return slices.ContainsFunc(r, func(f analysis.Result) bool { return f.Keys[0] == "" })
}

func TestReviewOfCustomersGrowsLinearly(t *testing.T) {
	testutil.Extended(t)
	const guard = "staff ADMIN, KEY, TO"
	for name, route := range map[string]string{
		"one value":         "ALL, TO, headers: [{name: X-Customer, value: a#}]",
		"two values":        "ALL, TO, headers: [{name: X-Customer, values: [a#, b#]}]",
		"two values, a key": "ALL, KEY, TO, headers: [{name: X-Customer, values: [a#, b#]}]",
		"second header":     "ALL, KEY, TO, headers: [{name: X-Version, value: v2}, {name: X-Customer, value: a#}]",
		"query":             "ALL, TO, query: [{name: customer, values: [a#, b#]}]",
	} {
		t.Run(name, func(t *testing.T) {
			allocated := func(n int) uint64 {
				change := changeOfCustomers(t, guard, route, n)
				change.Budget = 25 * n
				return testutil.Allocated(func() {
					if found := analysis.Review(change); isUnfinished(found) {
						t.Errorf("%d routes need more than %d samples", n, change.Budget)
					}
				})
			}
			if few, many := allocated(70), allocated(700); many > 12*few {
				t.Errorf("the review allocates %d bytes, and %d for ten times the routes", few, many)
			}
		})
	}
}

// Regular expressions have no index. Each budget is enough for the samples alone, but not for the work that the case names.
func TestReviewChargesQuadraticWork(t *testing.T) {
	const byExpression = "headers: [{name: X-Customer, regex: 'a#-.*'}]"
	for name, c := range map[string]struct {
		before, route  string
		routes, budget int
	}{
		"rules that a sample passes": {"staff ADMIN, KEY, TO", "ALL, TO, " + byExpression, 200, 12_000},
		"neighbors":                  {"staff ADMIN, KEY, TO", "ALL, KEY, TO, " + byExpression, 200, 3000},
		"pairs of checks":            {"staff ADMIN, KEY, TO", "ALL, respond: {}, ipAllowList: ['10::#'], " + byExpression, 40, 1000},
	} {
		t.Run(name, func(t *testing.T) {
			change := changeOfCustomers(t, c.before, c.route, c.routes)
			if found := analysis.Review(change); isUnfinished(found) {
				t.Errorf("with the usual budget: got %v", found.Notices())
			}
			change.Budget = c.budget
			if found := analysis.Review(change); len(found) == 0 || found[0].Code != analysis.NotReviewed {
				t.Errorf("got %v, want %s", found.Notices(), analysis.NotReviewed)
			}
		})
	}
}
