package tenancy

import (
	"fmt"
	"maps"
	"testing"

	"pgregory.net/rapid"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/shardmap"
	"grapevine/internal/testing/testseed"
)

// flat returns the ids of the tenants by name.
func flat(x shardmap.Map[*tenant]) map[string]string {
	all := map[string]string{}
	for _, part := range x {
		for name, t := range part {
			all[name] = t.planned.ID
		}
	}
	return all
}

// Tenants that are built from changes equal tenants that are built at once, also if names move between them. Earlier
// versions don't change.
func TestTenantsFromChanges(t *testing.T) {
	testseed.Check(t, func(t *rapid.T) {
		now, current := (*Tenants)(nil), map[string]*plan.Tenant{}
		for range rapid.IntRange(1, 8).Draw(t, "steps") {
			owners, next := map[string]string{}, map[string]*plan.Tenant{}
			for _, name := range []string{"a", "b", "c", "d", "a.test", "*.b.test"} {
				owners[name] = rapid.SampledFrom([]string{"", "a", "b", "c"}).Draw(t, "owner of "+name)
			}
			for _, id := range []string{"a", "b", "c"} {
				if owners[id] != id {
					continue // an alias of another tenant, or unknown
				}
				one := &plan.Tenant{ID: id, Invalid: true, NamesUnknown: rapid.Bool().Draw(t, "unknown")}
				for name, owner := range owners {
					switch {
					case owner != id || name == id:
					case len(name) == 1:
						one.Aliases = append(one.Aliases, spec.TenantID(name))
					default:
						one.Hosts = append(one.Hosts, spec.Host(name))
					}
				}
				next[id] = one
			}
			var changes, all []Change
			for _, id := range rapid.Permutation([]string{"a", "b", "c"}).Draw(t, "order") {
				if next[id] != nil || current[id] != nil {
					changes = append(changes, Change{id, next[id]})
				}
				if next[id] != nil {
					all = append(all, Change{id, next[id]})
				}
			}
			before := ""
			if now != nil {
				before = fmt.Sprint(flat(now.byID), flat(now.byHost))
			}
			after, fresh := now.With(changes, nil), (*Tenants)(nil).With(all, nil)
			if now != nil && fmt.Sprint(flat(now.byID), flat(now.byHost)) != before {
				t.Fatal("the earlier tenants have changed")
			}
			if !maps.Equal(flat(after.byID), flat(fresh.byID)) || !maps.Equal(flat(after.byHost), flat(fresh.byHost)) || after.nameless != fresh.nameless {
				t.Fatalf("%v %v %d; want %v %v %d", flat(after.byID), flat(after.byHost), after.nameless, flat(fresh.byID), flat(fresh.byHost), fresh.nameless)
			}
			now, current = after, next
		}
	})
}
