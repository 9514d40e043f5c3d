package gateway

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/auth/dpop"
	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/auth/revocation"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/telemetry/metric"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/userinput"
	"grapevine/kv"
)

type tokenState struct {
	keys        keyset.Sets
	refreshKeys keyset.Refresh // for a token with an unknown key id
	tokens      *jwtauth.Checker
	revoked     revocation.List
}

type tokenTable struct {
	verifiesProofs bool // a provider has dpop
}

func (g *Gateway) tokensFeature() feature {
	// Tokens expire by the system's clock, so a revocation must last until it has expired by both.
	g.revoked.Now = func() time.Time {
		now := time.Now()
		if cluster := g.options.Now(); cluster.Before(now) {
			return cluster
		}
		return now
	}
	f := feature{
		read: func(view kv.View) {
			g.keys.Read(view)
			g.revoked.Read(view)
		},
		begin: func(c *compiler) {
			for _, provider := range cmp.Or(c.plan.Settings.Auth, new(spec.Auth)).Providers {
				c.verifiesProofs = c.verifiesProofs || provider.DPoP
			}
		},
		install: func(t *Table) {
			providers := t.providers()
			if !t.hasInvalidAuth() { // otherwise the previous providers stay in use, like their logins
				g.keys.Use(t.fetchedProviders())
			}
			inFile, _ := t.plan.Static.SharedValue(authKey).(*spec.Auth)
			g.tokens.UseFile(inFile)
			g.tokens.Use(t.plan.Settings.Auth, providers, t.plan.Material) // after keys.Use, because it reads the keys
		},
		close:   func() { g.tokens.Use(nil, nil, nil) },
		metrics: metric.List{metric.Computed{Descs: []*prometheus.Desc{tokensDesc}, Send: g.collectTokens}},
	}
	if g.refreshKeys = g.options.RefreshKeys; g.refreshKeys == nil {
		renewer := g.newKeyRenewer()
		f.run = renewer.Run
		g.refreshKeys = func(ctx context.Context, provider string) (*keyset.Document, error) {
			d, _, err := renewer.Refresh(ctx, provider)
			return d, err
		}
	}
	g.tokens = jwtauth.NewChecker(&g.keys, g.refreshKeys, g.logger)
	g.tokens.UseRevocations(&g.revoked)
	return f
}

// Proofs returns the record of used DPoP proofs, so that a node can connect it to its cluster.
func (g *Gateway) Proofs() *dpop.Ledger { return g.tokens.Proofs() }

// RefusalAlarms returns the alarms about requests that were recently refused, probably for lack of a setting.
func (g *Gateway) RefusalAlarms() finding.Alarms {
	alarms := append(g.tokens.Alarms(), g.unlistedProxyAlarms()...)
	if t := g.Table(); t != nil {
		alarms = append(alarms, t.tenancy.Alarms()...)
	}
	return alarms
}

// KeySets returns the public keys of the providers in gateway/config/auth.
func (g *Gateway) KeySets() *keyset.Sets { return &g.keys }

// Providers returns the providers of the live table whose keys are fetched, by name, and a channel that is closed when a new table goes
// live. If gateway/config/auth has a fault, the providers are unknown and valid is false.
func (g *Gateway) Providers() (providers map[string]keyset.Provider, changed <-chan struct{}, valid bool) {
	changed = g.swapped.Next()
	t := g.Table()
	if t == nil {
		return nil, changed, false
	}
	return t.fetchedProviders(), changed, t.plan.Settings.Auth != nil || t.plan.Results.Get(authKey) == nil
}

const authKey = "gateway/config/auth"

func (t *Table) fetchedProviders() map[string]keyset.Provider {
	providers := t.providers()
	maps.DeleteFunc(providers, func(name string, _ keyset.Provider) bool {
		return t.plan.Settings.Auth.Providers[spec.Name(name)].HasFixedKeys()
	})
	return providers
}

func (t *Table) providers() map[string]keyset.Provider {
	auth := t.plan.Settings.Auth
	if auth == nil || len(auth.Providers) == 0 {
		return nil
	}
	providers := map[string]keyset.Provider{}
	for name, s := range auth.Providers {
		p := keyset.NewProvider(s)
		if s.CA != "" {
			if p.CA = userinput.SecretText(t.plan.Material(s.CA)); p.CA == "" {
				p.Unreachable = "this gateway has no access to " + string(s.CA) + ", the certificate authorities of the provider"
			}
		}
		providers[string(name)] = p
	}
	return providers
}

// newKeyRenewer returns the Renewer of a gateway that fetches public keys itself. If a provider's keys are in the
// store, the nodes of the cluster renew them. The gateway then only fetches keys with unknown ids.
func (g *Gateway) newKeyRenewer() *keyset.Renewer {
	return keyset.NewRenewer(keyset.RenewerOptions{
		Providers: func() (map[string]keyset.Provider, <-chan struct{}) {
			providers, changed, _ := g.Providers()
			return providers, changed
		},
		Current: g.keys.Get,
		Save:    func(_ context.Context, provider string, d *keyset.Document) { g.keys.SetOwn(provider, d) },
		Active:  func(provider, authority string) bool { return !g.keys.IsStored(provider, authority) },
		Logger:  g.logger,
	})
}

// ProviderNames returns the sorted names of the providers in gateway/config/auth.
func (t *Table) ProviderNames() []string { return slices.Sorted(maps.Keys(t.providers())) }

// queryToken returns the step for auth.tokenQuery.
func queryToken(s *spec.Route) exchange.Step {
	if s.Auth == nil || s.Auth.TokenQuery == "" {
		return exchange.Step{}
	}
	return jwtauth.FromQuery(s.Auth.TokenQuery)
}

// forwardQueryToken returns the step for auth.forwardQueryToken.
func forwardQueryToken(s *spec.Route) exchange.Step {
	if s.Auth == nil || !s.Auth.ForwardQueryToken {
		return exchange.Step{}
	}
	isUnsafe := func(r rune) bool { return r <= ' ' || r > '~' } // a decoded parameter can contain line breaks
	return exchange.Step{Name: "token for the backend", Request: func(x *exchange.Exchange) bool {
		if len(x.QueryToken) > 0 && !bytes.ContainsFunc(x.QueryToken, isUnsafe) {
			value := append(x.Scratch(), "Bearer "...)
			x.Request.Fields.Set("Authorization", x.Keep(append(value, x.QueryToken...)))
		}
		return true
	}}
}

// dropQueryToken removes the token from the query of a request that is redirected before its route is chosen.
func (t *Table) dropQueryToken(x *exchange.Exchange) {
	if t.plan.Settings.Auth == nil || bytes.IndexByte(x.Request.Target, '?') < 0 {
		return
	}
	path, query, ok := t.routedPath(x.Request.Target)
	if !ok {
		return
	}
	found, _ := t.match(&x.Request, path, query) // with an error, there is no route
	if r := cmp.Or(found.route, found.other); r != nil && r.planned.Spec.Auth != nil && r.planned.Spec.Auth.TokenQuery != "" {
		jwtauth.TakeFromQuery(x, r.planned.Spec.Auth.TokenQuery)
	}
}

var tokensDesc = prometheus.NewDesc("grapevine_tokens_total",
	"Requests whose token was checked, by provider and result (valid, absent or invalid).", []string{"provider", "result"}, nil)

func (g *Gateway) collectTokens(ch chan<- prometheus.Metric) {
	for count := range g.tokens.Counts() {
		ch <- prometheus.MustNewConstMetric(tokensDesc, prometheus.CounterValue, float64(count.Requests), count.Provider, count.Result)
	}
}
