package upstream

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
)

func TestRequestMovesOnFromASilentHost(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	const never = time.Hour
	type each = []time.Duration
	for name, test := range map[string]struct {
		connecting                 each
		handshake, deadline        time.Duration
		timeout, cluster, timeouts string
		servedBy                   int           // -1: none
		after                      time.Duration // until it is sent, or fails
	}{
		"half of the timeout":  {connecting: each{never, 0}, timeout: "5s", servedBy: 1, after: 2500 * ms},
		"half of the deadline": {connecting: each{never, 0}, timeout: "5s", deadline: 4 * s, servedBy: 1, after: 2 * s},
		"at least a second":    {connecting: each{never, 0}, timeout: "1s", servedBy: 1, after: s},
		"connect comes first":  {connecting: each{never, 0}, timeout: "30s", servedBy: 1, after: 5 * s},
		"several are silent":   {connecting: each{never, never, never, 0}, timeout: "5s", servedBy: 3, after: 3 * s},
		"all are silent":       {connecting: each{never, never}, timeout: "5s", servedBy: -1, after: 5 * s},
		"all are slow":         {connecting: each{3 * s, 3 * s}, timeout: "5s", deadline: 4 * s, after: 3 * s},
		"the other is slow":    {connecting: each{never, 2 * s}, timeout: "5s", servedBy: 1, after: 4500 * ms},
		"the other is silent":  {connecting: each{4 * s, never}, timeout: "5s", after: 4 * s},
		"slow handshakes":      {connecting: each{ms, ms}, handshake: 3 * s, timeout: "5s", after: 3001 * ms},
		"handshake has begun":  {connecting: each{3 * s, s}, handshake: s, timeout: "5s", after: 4 * s},
		"finishAbandoned":      {connecting: each{never, 0}, timeout: "5s", cluster: `,"finishAbandoned":true,"maxConnections":1`, servedBy: 1, after: 2500 * ms},
		"connectTimeout":       {connecting: each{4 * s, 0}, timeout: "5s", cluster: `,"resilience":{"connectTimeout":"5s"}`, after: 4 * s},
		"connect":              {connecting: each{4 * s, 0}, timeout: "5s", timeouts: `"connect":"5s"`, after: 4 * s},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				service := newService(t, len(test.connecting), `,"loadBalancing":"roundRobin"`+test.cluster)
				service.put("gateway/config/timeouts", "{"+test.timeouts+"}")
				service.put("gateway/routes/r", fmt.Sprintf(`{"path":"/r","cluster":"c","timeout":%q}`, test.timeout))
				for service.instances[len(test.connecting)-1].served.Load() == 0 { // until it is the turn of the first
					service.send()
					service.clients.Wait()
				}
				service.resetCounts()
				for n, i := range service.instances {
					i.connecting, i.handshake = test.connecting[n], test.handshake
				}
				start, want := time.Now(), test.after
				if test.deadline > 0 {
					service.send(withDeadline(test.deadline, false))
				} else {
					service.send()
				}
				service.clients.Wait()
				if test.servedBy >= 0 {
					service.wantBetween("served requests", &service.instances[test.servedBy].served, 1, 1)
					want += 20 * ms
				}
				if got := time.Since(start); got != want {
					t.Errorf("the request took %s, want %s", got, want)
				}
			})
		})
	}
}

func TestEjectionWhenClientsGiveUpFirst(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for name, test := range map[string]struct {
		mode                  string
		connecting, handshake time.Duration
		client                func(*exchange.Exchange)
		counts, ejected       bool
	}{
		"vanished":                 {mode: "vanish", client: withDeadline(s, false), ejected: true},
		"vanished, short deadline": {mode: "vanish", client: withDeadline(100*ms, true), ejected: true},
		"vanished, no deadline":    {mode: "vanish", client: leavingAfter(2 * s), ejected: true},
		"far away":                 {mode: "200", connecting: 800 * ms, client: withDeadline(100*ms, false), counts: true},
		"no handshake":             {mode: "200", handshake: time.Hour, client: withDeadline(2*s, true), ejected: true},
		"hangs, not counted":       {mode: "hang", client: withDeadline(2*s, false)},
		"hangs":                    {mode: "hang", client: withDeadline(s, false), counts: true, ejected: true},
		"hangs, client cancels":    {mode: "hang", client: withDeadline(s, true), counts: true, ejected: true},
		"hangs, short deadline":    {mode: "hang", client: withDeadline(900*ms, false), counts: true},
		"hangs, client leaves early": {mode: "hang", counts: true, client: func(x *exchange.Exchange) {
			withDeadline(4*s, false)(x)
			leavingAfter(2 * s)(x)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const eager = `,"resilience":{"circuitBreaker":{"failureThreshold":1,"minimumThroughput":2}}`
				service := newService(t, 2, fmt.Sprintf(`,"loadBalancing":"roundRobin","health":{"passive":{"countMissedDeadlines":%t}}`, test.counts)+eager)
				sick := service.instances[0]
				sick.connecting, sick.handshake = test.connecting, test.handshake
				setMode(test.mode, sick)
				service.run(10, test.client)
				if report := service.cluster("c").destinations[0].health.Report(); (report.Ejections > 0) != test.ejected {
					t.Errorf("got %+v, want an ejection: %t", report, test.ejected)
				}
				service.wantBetween("requests that the breaker has rejected", &service.rejected, 0, 0)
			})
		})
	}
}

func TestShortenedTimeoutIsNoFailureOfTheNextDestination(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := newService(t, 2, `,"loadBalancing":"roundRobin"`)
		service.put("gateway/routes/r", `{"path":"/r","cluster":"c","timeout":"5s"}`)
		setMode("vanish", service.instances[0])
		for range 20 {
			service.send()
		}
		time.Sleep(time.Second)
		setMode("hang", service.instances[1])
		service.clients.Wait()
		if report := service.cluster("c").destinations[1].health.Report(); report.Why != "" {
			t.Errorf("the second destination is blamed: %+v", report)
		}
	})
}
