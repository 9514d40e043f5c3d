package controller

import (
	"context"
	"net/netip"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/events"
	"grapevine/agent/kubernetes/kube"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/agent/kubernetes/translate"
	"grapevine/agent/service"
	"grapevine/agent/service/gatewaynode"
	"grapevine/gateway"
	"grapevine/internal/base/finding"
	"grapevine/kv"
)

// NewService returns the service that runs the controller, unless settings is nil. Every gateway reports its problems. See
// Options for refuses.
func NewService(n *gatewaynode.Node, settings *Settings, refuses func(netip.AddrPort) bool) service.Service {
	var c *Controller
	alarms := func() (alarms finding.Alarms) {
		if problem, _ := Problem(n.Store.View(), n.Clock.Now()); problem != "" {
			alarms.Add(finding.ControllerFailing, "the Kubernetes controller fails, and the generated keys stay in use: %s", problem)
		}
		return alarms
	}
	problems := func() []events.Problem {
		if problem, lasting := Problem(n.Store.View(), n.Clock.Now()); lasting {
			return []events.Problem{{Kind: events.ControllerFailed, Reason: problem}}
		}
		return nil
	}
	gauge := func(name, help string, holds func() bool) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
			if holds() {
				return 1
			}
			return 0
		})
	}
	one := service.Service{Alarms: alarms, Problems: problems, Waiting: waiting(n, settings != nil), Metrics: []prometheus.Collector{
		gauge("grapevine_kubernetes_controller_failing", "1 if changes of Kubernetes resources or their statuses can't be written, else 0. `agent status` has the reason.",
			func() bool { return alarms() != nil }),
		gauge("grapevine_kubernetes_controller_active", "1 if this node writes the keys that are generated from Kubernetes resources, else 0.",
			func() bool { return c != nil && c.Working() }),
	}}
	if settings == nil {
		if err := Resign(n.Store, kv.OwnerID(n.ID)); err != nil {
			n.Logger.Error("can't tell other nodes that this one has no Kubernetes controller any more", "err", err)
		}
		return one
	}
	o := Options{
		Settings: *settings, Node: kv.OwnerID(n.ID), Name: n.Name, Store: n.Store, Secrets: n.Secrets, Clock: n.Clock, Logger: n.Logger,
		Connect: func() (*kube.Client, error) { return kube.Load("") }, Kinds: translate.Kinds,
		NewTranslator: func() func(kuberoutes.Input) kuberoutes.Output { return newTranslator(n.Gateway) },
		Prepare:       func(ctx context.Context) error { return prepare(ctx, n) }, Propose: n.Propose, Check: n.Gateway.Check, Refuses: refuses,
	}
	o.Yields = func() bool { return yields(n) }
	if n.Cluster != nil {
		o.AwaitOwned = n.Cluster.AwaitOwned
	}
	c = New(o)
	one.Run, one.HandOver = c.Run, c.Stop
	return one
}

// waiting returns the function for Service.Waiting.
func waiting(n *gatewaynode.Node, hasController bool) func() string {
	// A node with the controller may have other routes. It must not lose their requests when an upgrade ends.
	var released atomic.Bool
	return func() string {
		if released.Load() {
			return ""
		}
		if awaitsKeys(n.Gateway.Table(), n.Store.View(), hasController) {
			return "the Kubernetes controller has not written its first routes yet; see agent status"
		}
		released.Store(hasController)
		return ""
	}
}

func newTranslator(g *gateway.Gateway) func(kuberoutes.Input) kuberoutes.Output {
	translator := new(translate.Translator)
	return func(in kuberoutes.Input) kuberoutes.Output {
		in.Routes = g.Table().ConfiguredRoutes
		in.Settings = kuberoutes.SettingsOf(g.Table().CallerSettings())
		return translator.Translate(in)
	}
}

func prepare(ctx context.Context, n *gatewaynode.Node) error {
	if n.Cluster == nil {
		return nil
	}
	return n.Cluster.Read(ctx)
}
