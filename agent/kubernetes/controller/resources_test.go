package controller

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/kubernetes/kube"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/internal/testing/testutil"
)

func TestOlderVersionIsReadAndUpgraded(t *testing.T) {
	f := newFixture(t)
	f.version = "v1beta1"
	f.thing("a", route("a", "one"))
	f.run()
	f.awaitStatus("a", "accepted")
	written := f.o.Store.View().Rev()

	f.with(func() { f.version = "v1" })
	f.put("things", "b", `{}`)
	f.awaitStatus("b", "accepted")
	if now := f.o.Store.View().Rev(); now != written {
		t.Errorf("the upgrade has written revision %s", now)
	}
}

func TestUnknownVersionIsReportedAndClosed(t *testing.T) {
	f := newFixture(t)
	f.version = "v1alpha1"
	f.thing("a", route("a", "one"))
	f.run()
	f.await("Thing is served as gateway.networking.k8s.io/v1alpha1, which can't be read", f.problem)
	f.awaitKey("routes/a", "503")

	f.with(func() { f.version = "v1" })
	f.awaitKey("routes/a", "one")
	f.await("", f.problem)
}

func TestKindIsNotAbsentBecauseDiscoveryLags(t *testing.T) {
	f := newFixture(t)
	f.hidden = true
	f.thing("a", route("a", "one"))
	f.run()
	f.awaitKey("routes/a", "one")
}

func TestOnlyTheFailedKindIsListedAgain(t *testing.T) {
	f := newFixture(t)
	f.thing("a", route("a", "one"))
	f.run()
	f.awaitStatus("a", "accepted")
	f.with(func() { f.refuse["services"] = 429 })
	f.await("Too Many Requests", f.problem)
	f.delete("a")
	before := f.listed("services")
	f.await("true", func() string { return fmt.Sprint(f.listed("services") >= before+3) })
	if f.value("routes/a") == "" {
		t.Error("a route was deleted while a list was out of date")
	}
	f.with(func() { clear(f.refuse) })
	f.awaitKey("routes/a", "")
	f.await("", f.problem)
	if n := f.listed("things"); n != 1 {
		t.Errorf("things were listed %d times, want once", n)
	}
}

func TestFailureDecidesOnTakeoverAndNewClient(t *testing.T) {
	throttled, refused := &kube.StatusError{Code: 429}, errors.New("connection refused")
	for _, c := range []struct {
		err         error
		age         time.Duration
		brief, ends bool
	}{
		{refused, -time.Hour, true, false}, // in the future, so that a slow machine doesn't matter
		{refused, giveUpAfter, false, true},
		{throttled, reportAfter, true, false},
		{throttled, giveUpAfter, false, false},
		{&kube.StatusError{Code: 401}, -time.Hour, true, true},
	} {
		if f := (failure{c.err, time.Now().Add(-c.age)}); f.isBrief() != c.brief || f.endsSession() != c.ends {
			t.Errorf("%+v: got brief %v, ends %v", c, f.isBrief(), f.endsSession())
		}
	}
}

func TestUnusableSecretsAreNotRequested(t *testing.T) {
	f := newFixture(t)
	f.o.Kinds = []*kuberoutes.Kind{kuberoutes.Secrets, things}
	f.thing("a", route("a", "one"))
	f.run()
	f.awaitStatus("a", "accepted")
	f.with(func() {
		testutil.Contains(t, f.lists["secrets"][0], "type!=helm.sh/release.v1", "type!=kubernetes.io/service-account-token")
		if !slices.Equal(f.lists["things"], []string{""}) {
			t.Errorf("things have the selectors %q", f.lists["things"])
		}
	})
}

func TestAddressesOfEachTypeOfService(t *testing.T) {
	for _, c := range []struct{ given, service, want string }{
		{"", `"spec":{"type":"NodePort","clusterIP":"10.0.0.1"}`, "10.0.0.1"},
		{"", `"spec":{"type":"NodePort","clusterIP":"10.0.0.1","externalIPs":["192.0.2.1"]}`, "192.0.2.1"},
		{"a.test", `"spec":{"type":"NodePort","clusterIP":"10.0.0.1"}`, "a.test"},
		{"", `"spec":{"type":"ClusterIP","clusterIP":"10.0.0.1"}`, "10.0.0.1"},
		{"", `"spec":{"type":"ClusterIP","clusterIP":"None"}`, ""},
		{"", `"spec":{"type":"ExternalName","externalName":"lb.test."}`, "lb.test"},
		{"", `"spec":{"type":"LoadBalancer","clusterIP":"10.0.0.1"}`, ""},
		{"a.test", `"spec":{"type":"LoadBalancer","externalIPs":["192.0.2.1","192.0.2.2"]},"status":{"loadBalancer":{"ingress":[{"hostname":"lb.test"},{"ip":"192.0.2.1"}]}}`, "a.test lb.test 192.0.2.1 192.0.2.2"},
	} {
		t.Run(c.want, func(t *testing.T) {
			f := newFixture(t)
			f.o.Published, f.o.PublishedService = strings.Fields(c.given), kuberoutes.Name{Namespace: "shop", Name: "lb"}
			f.put("services", "lb", "{"+c.service+"}")
			f.put("things", "a", `{}`)
			f.run()
			f.awaitStatus("a", "accepted")
			if got := strings.TrimSpace(strings.TrimPrefix(f.status("a"), "accepted")); got != c.want {
				t.Errorf("%s: got %q, want %q", c.service, got, c.want)
			}
		})
	}
}

func TestTranslationGetsTheNameAndTheService(t *testing.T) {
	f := newFixture(t)
	f.o.ControllerName, f.o.PublishedService = "example.com/internal", kuberoutes.Name{Namespace: "shop", Name: "lb"}
	f.o.NewTranslator = func() func(kuberoutes.Input) kuberoutes.Output {
		return func(in kuberoutes.Input) kuberoutes.Output {
			in.Published = []string{in.Controller(), in.PublishedService.Metadata.Name}
			return translateAll(in)
		}
	}
	f.put("services", "lb", `{}`)
	f.put("things", "a", `{}`)
	f.run()
	f.awaitStatus("a", "example.com/internal lb")
}
