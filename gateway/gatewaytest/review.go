package gatewaytest

import (
	"maps"
	"slices"

	"grapevine/gateway/analysis"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// LintWrite returns the result of LintChange for a valid write, without applying it.
func (f *Fixture) LintWrite(ops ...kv.Op) spec.Faults {
	f.T.Helper()
	before := f.Store.View()
	commit, _, err := before.Resolve(kv.Txn{Then: ops})
	MustSucceed(f.T, err)
	after, err := before.Apply(commit)
	MustSucceed(f.T, err)
	MustSucceed(f.T, f.Gateway.Check(before, after))
	return f.LintChange(before, after)
}

// LintChange returns the findings of the agent's review of a change, as far as lint has the same kind afterwards. So it
// leaves out those that only describe the change, such as an ended restriction.
func (f *Fixture) LintChange(before, after kv.View) spec.Faults {
	change := f.Gateway.Table().Change(before, after)
	lasting := map[string]bool{}
	for _, found := range analysis.Lint(change) {
		lasting[found.Code] = true
	}
	return slices.DeleteFunc(analysis.Review(change), func(found analysis.Result) bool { return !lasting[found.Code] }).Faults()
}

// ACMEHosts returns the hosts for which the word routes in gateway/config/acme would request certificates, sorted.
func (f *Fixture) ACMEHosts() []string {
	f.T.Helper()
	const key = "gateway/config/acme"
	f.Put(key, `{"hosts":["routes"]}`)
	defer f.Delete(key)
	return slices.Sorted(maps.Keys(f.Gateway.Table().ACMEHosts()))
}
