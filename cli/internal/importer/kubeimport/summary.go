package kubeimport

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/agent/kubernetes/ingress"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/cli/internal/importer"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// maxReasons limits the reasons that the summary lists for each state, and maxNames the Ingresses for each reason.
const (
	maxReasons = 20
	maxNames   = 3
)

// summary says how many Ingresses work, differ or are closed, with the most frequent reasons.
func summary(objects kuberoutes.Objects, out kuberoutes.Output) []string {
	total := len(objects[ingress.Ingresses])
	if total == 0 {
		return nil
	}
	events := slices.Concat(out.Events, out.Differences)
	isClosed := map[kuberoutes.Object]bool{}
	for _, e := range events {
		if e.Kind == ingress.Ingresses {
			isClosed[e.Object] = isClosed[e.Object] || e.Reason == ingress.ReasonClosed
		}
	}
	var closed, differing group
	for _, e := range events {
		switch {
		case e.Kind != ingress.Ingresses:
		case e.Reason == ingress.ReasonClosed:
			closed.add(e)
		case !isClosed[e.Object]:
			differing.add(e)
		}
	}
	counts := fmt.Sprintf("Ingresses: %d work, %d differ, %d are closed in whole or in part", total-len(isClosed), len(differing.members), len(closed.members))
	lines := slices.Concat([]string{counts}, closed.lines("closed"), differing.lines("differs"))
	if out.Differences != nil {
		lines = append(lines, ingress.DefaultsAdvice)
	}
	return lines
}

// group has the Ingresses in one state.
type group struct {
	members  map[kuberoutes.Object]bool
	byReason map[string][]string
}

func (g *group) add(e kuberoutes.Event) {
	reason, name := e.Message, e.Object.Meta().Namespace+"/"+e.Object.Meta().Name
	if _, cause, isClosed := strings.Cut(reason, "responds with 503: "); isClosed { // many paths have the same
		reason = cause
	}
	importer.Put(&g.members, e.Object, true)
	if !slices.Contains(g.byReason[reason], name) {
		importer.Put(&g.byReason, reason, append(g.byReason[reason], name))
	}
}

func (g *group) lines(state string) (lines []string) {
	reasons := slices.SortedFunc(maps.Keys(g.byReason), func(a, b string) int {
		return cmp.Or(len(g.byReason[b])-len(g.byReason[a]), cmp.Compare(a, b))
	})
	for _, reason := range xslices.First(reasons, maxReasons) {
		names := escape.Abridge(g.byReason[reason], maxNames)
		lines = append(lines, escape.Line(fmt.Sprintf("  %s: %s: %s", state, strings.Join(names, ", "), reason)))
	}
	if len(reasons) > maxReasons {
		lines = append(lines, fmt.Sprintf("  %s: the notices have %d further reasons", state, len(reasons)-maxReasons))
	}
	return lines
}
