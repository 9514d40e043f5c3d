package consumerservice

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/internal/feature/usage"
	"grapevine/internal/operation"
)

// UsageList is the response to GET /v1/usage.
type UsageList struct {
	Usage []CallerUsage `json:"usage" doc:"the rows, up to limit"`
	Total int           `json:"total" doc:"the number of rows that match search"`
}

// CallerUsage has the requests that one quota has counted for a caller.
type CallerUsage struct {
	Name             string `json:"name" doc:"name of the consumer, user, tenant or route; empty for the kind all"`
	Kind             string `json:"kind" doc:"consumer, user, client (of a token without a subject), tenant, route or all"`
	Source           string `json:"source,omitempty" doc:"of a user or a client: the provider, authentication service or step that has named it"`
	State            string `json:"state,omitempty" doc:"of a consumer: as in /v1/consumers, or deleted"`
	Policy           string `json:"policy,omitempty" doc:"the policy with the quota; absent: no quota has counted a request of this consumer"`
	Limit            int64  `json:"limit,omitempty" doc:"the quota; absent: the policy no longer has one for such a period"`
	Period           string `json:"period,omitempty" doc:"the current period, such as 2026-12 or 2026-12-31"`
	Current          int64  `json:"current" doc:"admitted requests in the current period, since the latest reset"`
	PreviousPeriod   string `json:"previousPeriod,omitempty" doc:"the period before it"`
	Previous         int64  `json:"previous" doc:"admitted requests in the previous period, since its latest reset"`
	Forgiven         int64  `json:"forgiven,omitempty" doc:"admitted requests in the current period before the latest reset"`
	PreviousForgiven int64  `json:"previousForgiven,omitempty" doc:"admitted requests in the previous period before its latest reset"`
}

func (u *CallerUsage) share() float64 {
	if u.Limit == 0 {
		return 0
	}
	return float64(u.Current) / float64(u.Limit)
}

func listUsage(c *operation.Call) error {
	all, prefix := c.Query.On("all"), plan.ConsumerPrefix
	if all {
		prefix = ""
	}
	selected, err := selectionOf(c, prefix)
	if err != nil {
		return err
	}
	rows := usageOf(c, func(caller usage.Caller) bool {
		return (all || caller.Kind == usage.Consumer) && selected.matches(caller.Name)
	}, "")
	if c.Query["order"] == "used" {
		slices.SortStableFunc(rows, func(a, b CallerUsage) int { return cmp.Compare(b.share(), a.share()) })
	}
	list := UsageList{rows[:min(len(rows), selected.limit)], len(rows)}
	if c.Query["format"] != "csv" {
		c.Answer(http.StatusOK, list)
		return nil
	}
	c.W.Header().Set("Content-Type", "text/csv; charset=utf-8")
	_ = WriteCSV(c.W, list.Usage) // an error means that the client has left
	return nil
}

// usageOf returns the sorted rows of the callers that wanted accepts. Each such consumer whose name begins with prefix has
// at least one, and one for the quota of its plan.
func usageOf(c *operation.Call, wanted func(usage.Caller) bool, prefix string) []CallerUsage {
	table, now := c.Node.Table(), c.Node.Now()
	quotas := table.Quotas()
	b := rowBuilder{rows: []CallerUsage{}, index: map[rowKey]int{}, rules: quotas.Rules(), labels: map[bool][2]string{}}
	for _, monthly := range []bool{true, false} {
		period := usage.PeriodAt(now, monthly)
		b.labels[monthly] = [2]string{period.String(), period.Previous().String()}
		for _, a := range quotas.Accounts(period, wanted) {
			row := b.row(a.Caller, monthly)
			row.Current, row.Forgiven = a.Used, a.Forgiven
		}
		for _, a := range quotas.Accounts(period.Previous(), wanted) {
			row := b.row(a.Caller, monthly)
			row.Previous, row.PreviousForgiven = a.Used, a.Forgiven
		}
	}
	counted := map[string]bool{}
	for key := range b.index {
		if key.Kind == usage.Consumer {
			counted[key.Name] = true
		}
	}
	states := map[string]string{}
	for name, s := range table.Consumers(prefix) {
		caller := usage.Caller{Kind: usage.Consumer, Name: name}
		if !wanted(caller) {
			continue
		}
		states[name] = stateOf(s, now)
		if s != nil {
			caller.Policy = strings.ToLower(string(s.Plan()))
		}
		if rule, hasQuota := b.rules[caller.Policy]; hasQuota {
			b.row(caller, rule.Monthly)
		} else if !counted[name] {
			b.rows = append(b.rows, CallerUsage{Name: name, Kind: usage.Consumer.String()})
		}
	}
	for i := range b.rows {
		if row := &b.rows[i]; row.Kind == usage.Consumer.String() {
			row.State = cmp.Or(states[row.Name], "deleted")
		}
	}
	slices.SortFunc(b.rows, func(a, b CallerUsage) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Source, b.Source), cmp.Compare(a.Policy, b.Policy), cmp.Compare(a.Period, b.Period))
	})
	return b.rows
}

// rowBuilder joins the accounts of two periods.
type rowBuilder struct {
	rows   []CallerUsage
	index  map[rowKey]int
	rules  map[string]usage.Rule
	labels map[bool][2]string // of the current and the previous period, by whether they are months
}

type rowKey struct {
	usage.Caller
	monthly bool
}

// row returns the row of a caller, and adds it if necessary. The result is valid until the next call.
func (b *rowBuilder) row(c usage.Caller, monthly bool) *CallerUsage {
	i, known := b.index[rowKey{c, monthly}]
	if !known {
		row := CallerUsage{Name: c.Name, Kind: c.Kind.String(), Source: c.Source(), Policy: c.Policy, Period: b.labels[monthly][0], PreviousPeriod: b.labels[monthly][1]}
		if rule := b.rules[c.Policy]; rule.Monthly == monthly {
			row.Limit = rule.Limit
		}
		i, b.rows = len(b.rows), append(b.rows, row)
		b.index[rowKey{c, monthly}] = i
	}
	return &b.rows[i]
}
