package services

import (
	"context"
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/events"
	"grapevine/internal/feature/kubernetes/controller"
	"grapevine/internal/feature/kubernetes/kube"
	"grapevine/internal/feature/kubernetes/kuberoutes"
	"grapevine/internal/feature/kubernetes/kuberoutes/all"
	"grapevine/kv"
)

// controllerService runs the Kubernetes controller if the node has it. Every gateway reports its problems.
func (s *Set) controllerService() service {
	gauge := func(name, help string, holds func() bool) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
			if holds() {
				return 1
			}
			return 0
		})
	}
	one := service{name: Controller, alarms: s.controllerAlarms, metrics: []prometheus.Collector{
		gauge("grapevine_kubernetes_controller_failing", "1 if changes of Kubernetes resources or their statuses can't be written, else 0. `agent status` has the reason.",
			func() bool { return s.controllerAlarms() != nil }),
		gauge("grapevine_kubernetes_controller_active", "1 if this node writes the keys that are generated from Kubernetes resources, else 0.",
			func() bool { return s.controller != nil && s.controller.Working() }),
	}}
	if s.env.Controller == nil {
		if err := controller.Resign(s.o.Store, kv.OwnerID(s.o.ID)); err != nil {
			s.o.Logger.Error("can't tell other nodes that this one has no Kubernetes controller any more", "err", err)
		}
		return one
	}
	s.controller = controller.New(controller.Options{
		Settings: *s.env.Controller, Node: kv.OwnerID(s.o.ID), Name: s.o.Name, Store: s.o.Store, Secrets: s.o.Secrets, Logger: s.o.Logger,
		Connect: func() (*kube.Client, error) { return kube.Load("") }, Kinds: all.Kinds,
		NewTranslator: s.newTranslator,
		Prepare:       s.prepareController, Propose: s.env.Propose, Check: s.gateway.Check, Refuses: s.env.IsNamedListener,
	})
	one.run = s.controller.Run
	return one
}

func (s *Set) newTranslator() func(kuberoutes.Input) kuberoutes.Output {
	translator := new(all.Translator)
	return func(in kuberoutes.Input) kuberoutes.Output {
		in.HostOwners = func() map[string]string { return kuberoutes.OwnersOfHosts(s.gateway.Table().ConfiguredRoutes) }
		return translator.Translate(in)
	}
}

func (s *Set) prepareController(ctx context.Context) error {
	if s.cluster == nil {
		return nil
	}
	if err := s.cluster.Read(ctx); err != nil {
		return err
	}
	if s.cluster.LowestLevel() < 2 {
		return errors.New("waiting until all nodes have feature level 2; upgrade the older ones")
	}
	return nil
}

func (s *Set) controllerAlarms() []string {
	if problem, _ := controller.Problem(s.o.Store.View()); problem != "" {
		return []string{"the Kubernetes controller fails, and the generated keys stay in use: " + problem}
	}
	return nil
}

func (s *Set) controllerProblems() []events.Problem {
	if problem, lasting := controller.Problem(s.o.Store.View()); lasting {
		return []events.Problem{{Kind: events.ControllerFailed, Reason: problem}}
	}
	return nil
}
