//go:build unix

package upgrade

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// difference is a step in which the programs differ. For the start and for an announcement, the request has no method.
type difference struct {
	scenario      *scenario
	request       *request
	before, after observation
}

func (d difference) aspects() []string { return differingAspects(d.before, d.after) }

// cachedFrom returns the earlier request whose response the cache has sent in o, which is d.before or d.after.
func (d difference) cachedFrom(o observation) (earlier request, cached bool) {
	number, err := strconv.Atoi(o["answer to"])
	if err != nil || o["answer to"] == d.request.header(numberHeader) {
		return request{}, false
	}
	return d.scenario.requests[number], true
}

// kind is the same for differences that probably have the same cause.
func (d difference) kind() string {
	if d.before["status"] != d.after["status"] {
		return fmt.Sprintf("%s %s -> %s %s", d.before["status"], d.before["error"], d.after["status"], d.after["error"])
	}
	if d.before["answer to"] != d.after["answer to"] {
		return "answer to"
	}
	return strings.Join(d.aspects(), ", ")
}

func (d difference) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "difference: %s\n", d.kind())
	if d.request.target.source != nil {
		fmt.Fprintf(&b, "  meant for: %s\n", compact(d.request.target.source))
	}
	if d.request.method != "" {
		fmt.Fprintf(&b, "  request %s\n", d.request)
	}
	for _, o := range []observation{d.before, d.after} {
		if earlier, cached := d.cachedFrom(o); cached {
			fmt.Fprintf(&b, "  cached from the request %s\n", earlier)
		}
	}
	for _, aspect := range d.aspects() {
		fmt.Fprintf(&b, "  %s: %s -> %s\n", aspect, shown(d.before[aspect]), shown(d.after[aspect]))
	}
	return b.String()
}

func shown(value string) string {
	if value == "" {
		return "(none)"
	}
	return fmt.Sprintf("%.1000s", value)
}

// report fails the test with the first difference of each kind.
func report(t *testing.T, seed uint64, s *scenario, differences []difference) {
	var kinds []string
	var text strings.Builder
	for _, d := range differences {
		if !slices.Contains(kinds, d.kind()) {
			kinds = append(kinds, d.kind())
			fmt.Fprintln(&text, d)
		}
	}
	if len(kinds) > 0 {
		t.Errorf("the programs differ (old -> new); repeat with GRAPEVINE_SEED=%d GRAPEVINE_SEEDS=1\n\n%s%s", seed, &text, s)
	}
}
