package consumerservice

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"grapevine/agent/operation"
	"grapevine/gateway/limit/usage"
	"grapevine/gateway/plan"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// UsageList is the response to GET /v1/usage.
type UsageList struct {
	Usage []CallerUsage `json:"usage" doc:"the rows, up to limit"`
	Total int           `json:"total" doc:"the number of rows that match search"`

	Incomplete []string `json:"incomplete,omitempty" doc:"the nodes whose requests may be missing, because this node can't reach them or has not received all their counts"`
}

// IncompleteHeader names the first nodes of UsageList.Incomplete.
const IncompleteHeader = "Grapevine-Incomplete"

// Lacking returns UsageList.Incomplete.
type Lacking func(context.Context) []string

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

func namesInHeader(names []string) string {
	const most = 50
	return escape.CutList(names, most)
}

func (u *CallerUsage) share() float64 {
	if u.Limit == 0 {
		return 0
	}
	return float64(u.Current) / float64(u.Limit)
}

func listUsage(c *operation.Call, lacking Lacking) error {
	all, prefix := c.Query.On("all"), plan.ConsumerPrefix
	if all {
		prefix = ""
	}
	selected, err := selectionOf(c, prefix)
	if err != nil {
		return err
	}
	incomplete := lacking(c.R.Context())
	if len(incomplete) > 0 {
		c.W.Header().Set(IncompleteHeader, namesInHeader(incomplete))
	}
	rows := usageOf(c, func(caller usage.Caller) bool {
		return (all || caller.Kind == usage.Consumer) && selected.matches(caller.Name)
	}, "")
	if c.Query["order"] == "used" {
		slices.SortStableFunc(rows, func(a, b CallerUsage) int { return cmp.Compare(b.share(), a.share()) })
	}
	list := UsageList{xslices.First(rows, selected.limit), len(rows), incomplete}
	if c.Query["format"] != "csv" {
		return c.OK(list)
	}
	c.W.Header().Set("Content-Type", "text/csv; charset=utf-8")
	_ = writeCSV(c.W, list.Usage) // an error means that the client has left
	return nil
}

// usageOf returns the rows of the callers that wanted accepts: existing consumers, deleted ones, and then others, each by
// name. Each such consumer whose name begins with prefix has at least one row, and one for the quota of its plan.
func usageOf(c *operation.Call, wanted func(usage.Caller) bool, prefix string) []CallerUsage {
	table := c.Node.Table()
	now := table.Quotas().Date()
	b := rowBuilder{rules: table.Quotas().Rules(), periods: map[bool][2]string{}, indexes: map[CallerUsage]int{}, hide: c.Hide}
	consumers, others := map[string][]CallerUsage{}, map[string][]CallerUsage{} // by name
	for _, monthly := range []bool{true, false} {
		current := usage.PeriodAt(now, monthly)
		b.periods[monthly] = [2]string{current.String(), current.Previous().String()}
		for _, period := range []usage.Period{current, current.Previous()} {
			for _, a := range table.Quotas().Accounts(period, wanted) {
				byName := others
				if a.Kind == usage.Consumer {
					byName = consumers
				}
				rows, row := b.add(byName[a.Name], a.Caller, monthly)
				if period == current {
					row.Current, row.Forgiven = row.Current+a.Used, row.Forgiven+a.Forgiven
				} else {
					row.Previous, row.PreviousForgiven = row.Previous+a.Used, row.PreviousForgiven+a.Forgiven
				}
				byName[a.Name] = rows
			}
		}
	}
	all := make([]CallerUsage, 0, len(consumers)+len(others))
	for name, s := range table.Consumers(prefix) {
		caller := usage.Caller{Kind: usage.Consumer, Name: name}
		if !wanted(caller) {
			continue
		}
		if s != nil {
			caller.Policy = strings.ToLower(string(s.Plan()))
		}
		rows := consumers[name]
		delete(consumers, name)
		if rule, hasQuota := b.rules[caller.Policy]; hasQuota {
			rows, _ = b.add(rows, caller, rule.Monthly)
		} else if rows == nil {
			rows = []CallerUsage{{Name: name, Kind: usage.Consumer.String()}}
		}
		all = appendSorted(all, rows, stateOf(s, now))
	}
	for _, own := range xslices.ByKey(consumers) {
		all = appendSorted(all, own, "deleted")
	}
	for _, own := range xslices.ByKey(others) {
		all = appendSorted(all, own, "")
	}
	return all
}

// appendSorted appends the rows with one name, and sets their state.
func appendSorted(all, rows []CallerUsage, state string) []CallerUsage {
	slices.SortFunc(rows, func(a, b CallerUsage) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Source, b.Source), cmp.Compare(a.Policy, b.Policy), cmp.Compare(a.Period, b.Period))
	})
	for i := range rows {
		rows[i].State = state
	}
	return append(all, rows...)
}

type rowBuilder struct {
	rules   map[string]usage.Rule
	periods map[bool][2]string  // the current and the previous one, by whether they are months
	indexes map[CallerUsage]int // the index of each row among the rows with its name; the key is the row without its counts
	hide    func(string) string // the address of an authentication service can come from a variable
}

// add returns rows with one for a caller, which it appends unless it exists.
func (b *rowBuilder) add(rows []CallerUsage, c usage.Caller, monthly bool) ([]CallerUsage, *CallerUsage) {
	row := CallerUsage{Name: c.Name, Kind: c.Kind.String(), Source: b.hide(c.Source()), Policy: c.Policy, Period: b.periods[monthly][0], PreviousPeriod: b.periods[monthly][1]}
	if rule := b.rules[c.Policy]; rule.Monthly == monthly {
		row.Limit = rule.Limit
	}
	i, exists := b.indexes[row]
	if !exists {
		i = len(rows)
		b.indexes[row] = i
		rows = append(rows, row)
	}
	return rows, &rows[i]
}
