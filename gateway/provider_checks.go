package gateway

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/spec"
)

// ProviderCheck is the result of trying one part of a provider in gateway/config/auth.
type ProviderCheck struct {
	Provider string `json:"provider" doc:"name of the provider"`
	Part     string `json:"part" doc:"metadata, keys, login or introspection"`
	Result   string `json:"result" doc:"ok, failed, or unclear if the provider's response doesn't show whether the part works"`
	Problem  string `json:"problem,omitempty" doc:"what went wrong; absent if the result is ok"`
	Fix      string `json:"fix,omitempty" doc:"what to do about it"`
}

// Values of ProviderCheck.Result.
const (
	CheckOK      = "ok"
	CheckFailed  = "failed"
	CheckUnclear = "unclear"
)

// checkTimeout limits the requests for a provider's metadata and keys. It applies again to the checks of login and introspection.
const checkTimeout = 7 * time.Second

// CheckProviders sends requests to all providers, and returns the results by provider. It leaves out parts that are not
// configured, or that depend on a part that has failed.
func (g *Gateway) CheckProviders(ctx context.Context) []ProviderCheck {
	t := g.Table()
	if t == nil {
		return nil
	}
	providers := t.providers()
	results := make([][]ProviderCheck, len(providers))
	var checking sync.WaitGroup
	for i, name := range slices.Sorted(maps.Keys(providers)) {
		checking.Go(func() {
			results[i] = g.checkProvider(ctx, name, providers[name], t.plan.Settings.Auth.Providers[spec.Name(name)])
		})
	}
	checking.Wait()
	return slices.Concat(results...)
}

func (g *Gateway) checkProvider(ctx context.Context, name string, p keyset.Provider, s *spec.Provider) (results []ProviderCheck) {
	add := func(part string, f keyset.Finding) {
		result := CheckOK
		if f.Unclear {
			result = CheckUnclear
		} else if f.Problem != "" {
			result = CheckFailed
		}
		results = append(results, ProviderCheck{name, part, result, f.Problem, f.Fix})
	}
	fetching, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var d *keyset.Document
	var metadata, keys keyset.Finding
	if !s.HasFixedKeys() { // those are checked when they are written
		d, metadata, keys = keyset.Check(fetching, p)
	}
	if (!s.HasFixedKeys() && !p.OnlyKeys) || metadata.Problem != "" {
		add("metadata", metadata)
	}
	if metadata.Problem == "" {
		add("keys", keys)
	}

	ctx, cancel = context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	introspects := s.Introspection != nil && (d != nil || s.Introspection.Endpoint != "")
	var introspection keyset.Finding
	var asking sync.WaitGroup
	if introspects {
		asking.Go(func() { introspection = g.tokens.CheckIntrospection(ctx, name, d) })
	}
	if s.Login != nil && d != nil {
		add("login", g.logins.Check(ctx, name))
	}
	if asking.Wait(); introspects {
		add("introspection", introspection)
	}
	return results
}
