package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"grapevine/agent/debugbundle"
	"grapevine/agent/operation"
	"grapevine/agent/operation/endpoint"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// This file serves debug bundles and profiles. A debug bundle is a compressed tar archive for a bug report, with the node's state,
// configuration, metrics and latest log lines, but without secrets.

const (
	typeGzip = "application/gzip"
	// bundledRevisions is the number of the latest revisions that a debug bundle lists.
	bundledRevisions = 100
	// bundlePeersTimeout limits each request to other nodes for a bundle. It is short, because a bundle is often needed when the leader
	// doesn't respond.
	bundlePeersTimeout = 2 * time.Second
)

func debugOperations(a *API) []operation.Operation {
	return []operation.Operation{{
		Endpoint: endpoint.DebugBundle, Serve: a.debugBundle,
		Summary: "An archive for a bug report",
		Text: "The node's state, configuration, metrics and latest log lines, without secrets. A token needs the role admin. " +
			"Profiles are only included on the unix socket.",
		Params:    []operation.Param{{Name: "cpu", Text: "duration of a CPU profile, such as 30s; at most 5m; only on the unix socket"}},
		Responses: []operation.Response{{Status: 200, Text: "a tar archive", Media: typeGzip}, operation.BadRequest},
	}}
}

func (a *API) debugBundle(c *operation.Call) error {
	cpu, err := time.ParseDuration(cmp.Or(c.Query["cpu"], "0s"))
	switch {
	case err != nil || cpu < 0 || cpu > debugbundle.MaxProfile:
		return operation.CodeBadRequest.Errorf("cpu %q: must be a duration of at most %s, such as 30s", c.Query["cpu"], debugbundle.MaxProfile)
	case cpu > 0 && c.Listener != operation.Socket:
		return operation.CodeBadRequest.Errorf("cpu: %v", errNoProfiles)
	}
	ctx, cancel := a.host.UntilClosed(c.R.Context())
	defer cancel(nil)
	b := a.newBundle()
	a.bundleCluster(ctx, b)
	a.bundleHistory(b)
	if a.Debug != nil {
		a.Debug(b)
	}
	if c.Listener == operation.Socket {
		b.AddProfiles(ctx, cpu)
	} else {
		b.Missing("profiles", errNoProfiles)
	}
	a.Logger.Info("audit: debug bundle created", "by", c.Author())
	c.W.Header().Set("Content-Type", typeGzip)
	return b.Write(c.W)
}

var errNoProfiles = errors.New("profiles are only available on the node's own unix socket")

// newBundle returns a bundle with the configuration and the state of this node.
func (a *API) newBundle() *debugbundle.Bundle {
	configuration := debugbundle.Configuration{View: a.Store.View(), Secrets: a.Secrets}
	if a.Gateway != nil {
		configuration.Static = a.Gateway.Table().Static()
	}
	b := debugbundle.New(configuration)
	b.Add("status.json", a.currentStatus())
	if a.Gateway != nil {
		table := a.Gateway.Table()
		b.Add("routes.json", table.Routes())
		b.Add("clusters.json", table.Clusters())
		b.Add("instances.json", a.Gateway.Instances())
	}
	return b
}

// bundleCluster adds the cluster's members, Raft peers and events to b. A part that can't be fetched is recorded as missing.
func (a *API) bundleCluster(ctx context.Context, b *debugbundle.Bundle) {
	b.Add("members.json", a.Cluster.Members())
	ask := func(name string, get func(context.Context) (any, error)) {
		ctx, cancel := context.WithTimeout(ctx, bundlePeersTimeout)
		defer cancel()
		if document, err := get(ctx); err != nil {
			b.Missing(name, err)
		} else {
			b.Add(name, document)
		}
	}
	if _, none := a.Cluster.(withoutCluster); !none {
		ask("raft.json", func(ctx context.Context) (any, error) { return a.Cluster.Peers(ctx) })
	}
	if a.Events != nil {
		ask("events.json", func(ctx context.Context) (any, error) { return a.Events.List(ctx, "") })
	}
}

// bundleHistory adds the latest revisions, without their values and messages.
func (a *API) bundleHistory(b *debugbundle.Bundle) {
	commits, err := a.Store.History("", kv.Rev{}, 0)
	if err != nil {
		b.Missing("history.json", err)
		return
	}
	revisions := []any{}
	for _, commit := range commits[max(0, len(commits)-bundledRevisions):] {
		var keys []kv.Key
		for _, effect := range xslices.First(commit.Effects, auditedKeys) {
			keys = append(keys, effect.Entry.Key)
		}
		revisions = append(revisions, map[string]any{"rev": commit.Rev.String(), "at": commit.At, "keys": keys, "count": len(commit.Effects)})
	}
	b.Add("history.json", revisions)
}

// serveProfile responds to a request for a profile, and reports whether the request was one. Only the unix socket serves
// profiles, because they slow the node down and reveal its internals.
func (a *API) serveProfile(listener operation.ListenerKind, w http.ResponseWriter, r *http.Request) bool {
	if listener != operation.Socket || r.Method != http.MethodGet || !strings.HasPrefix(r.URL.Path, debugbundle.ProfilePath) {
		return false
	}
	ctx, cancel := a.host.UntilClosed(r.Context())
	defer cancel(nil)
	debugbundle.ServeProfile(w, r.WithContext(ctx))
	return true
}
