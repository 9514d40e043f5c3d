package resolver_test

import (
	"context"
	"net"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

var errServerFailure = &net.DNSError{Err: "server misbehaving", Name: "api"}

// engine is a name on a network whose addresses accept connections, unless they have a fault.
type engine struct {
	*watched
	t      *testing.T
	faults sync.Map // by address: an error, or the duration of a dial
}

type connTo struct {
	net.Conn
	address string
}

func (connTo) Close() error { return nil }

func startEngine(t *testing.T, host string, inDocker bool) *engine {
	e := &engine{watched: watchHost(t, host), t: t}
	e.connect()
	if inDocker {
		e.ResolveWithDocker()
	}
	e.SetDial(func(ctx context.Context, _, address string) (net.Conn, error) {
		ip, _, _ := net.SplitHostPort(address)
		fault, _ := e.faults.Load(ip)
		switch fault := fault.(type) {
		case error:
			return nil, &net.OpError{Op: "dial", Err: fault}
		case time.Duration:
			select {
			case <-time.After(fault):
			case <-ctx.Done():
				return nil, &net.OpError{Op: "dial", Err: ctx.Err()}
			}
		}
		return connTo{address: ip}, nil
	})
	e.zone.set(time.Hour, nil, "10.0.0.1")
	e.want("at first", "10.0.0.1")
	wait(time.Second)
	return e
}

// reach returns the address that a dial connects to, or "".
func (e *engine) reach(within time.Duration) string {
	ctx, cancel := context.WithTimeout(e.t.Context(), within)
	defer cancel()
	conn, err := e.Dial(ctx)
	if err != nil {
		return ""
	}
	return conn.(connTo).address
}

func (e *engine) want(when, address string) {
	e.t.Helper()
	if got := e.reach(5 * time.Second); got != address {
		e.t.Errorf("%s: connected to %q, want %q", when, got, address)
	}
}

func TestStoppedContainerNeedsALookup(t *testing.T) {
	for name, row := range map[string]struct {
		host     string
		inDocker bool
		fault    any
		within   time.Duration
		want     string
	}{
		"refused":            {"api", true, syscall.ECONNREFUSED, time.Second, ""},
		"unreachable":        {"api", true, syscall.EHOSTUNREACH, time.Second, ""},
		"silent":             {"api", true, time.Hour, time.Second, ""},
		"impatient client":   {"api", true, time.Hour, time.Millisecond, "10.0.0.1"},
		"no descriptors":     {"api", true, syscall.EMFILE, time.Second, "10.0.0.1"},
		"only lookups fail":  {"api", true, nil, time.Second, "10.0.0.1"},
		"name with a dot":    {"api.shop", true, syscall.ECONNREFUSED, time.Second, "10.0.0.1"},
		"resolver elsewhere": {"api", false, syscall.ECONNREFUSED, time.Second, "10.0.0.1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := startEngine(t, row.host, row.inDocker)
			e.zone.set(0, errServerFailure)
			e.faults.Store("10.0.0.1", row.fault)
			e.reach(row.within)
			e.faults.Clear()
			for _, pause := range []time.Duration{0, time.Second, time.Hour} {
				wait(pause)
				e.want(name, row.want)
			}
			e.zone.set(time.Hour, nil, "10.0.0.1")
			wait(time.Second)
			e.want(name+", found again", "10.0.0.1")
			e.zone.set(0, errServerFailure)
			wait(time.Minute)
			e.want(name+", after its return", "10.0.0.1")
		})
	}
}

func TestContainerThatClosesItsPortFirst(t *testing.T) {
	for name, then := range map[string]func(*engine){
		"restarts": func(e *engine) {
			wait(100 * time.Millisecond)
			e.want("after a restart", "10.0.0.1")
		},
		"loses its name": func(e *engine) {
			e.zone.set(0, errServerFailure)
			wait(3 * time.Second)
			e.want("without a name", "")
		},
		"lookups hang": func(e *engine) {
			e.zone.takes(time.Hour)
			wait(3 * time.Second)
			e.want("without a result", "")
		},
		"the name is closed": func(e *engine) {
			e.Close()
			wait(3 * time.Second)
			e.zone.set(0, errServerFailure)
			e.want("without a name", "")
			e.zone.set(time.Hour, nil, "10.0.0.1")
			e.want("found again", "10.0.0.1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := startEngine(t, "api", true)
				e.faults.Store("10.0.0.1", syscall.ECONNREFUSED)
				e.want("with a closed port", "")
				wait(time.Millisecond)
				e.want("with a closed port", "")
				e.faults.Clear()
				then(e)
			})
		})
	}
}

func TestContainerIsLookedUpAfterTwoSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := startEngine(t, "api", true)
		e.zone.set(time.Hour, nil, "10.0.0.2")
		e.want("after 1 s", "10.0.0.1")
		wait(1100 * time.Millisecond)
		e.want("after 2.1 s", "10.0.0.2")
		e.zone.takes(time.Hour)
		wait(3 * time.Second)
		if e.reach(101*time.Millisecond) == "" {
			t.Error("a hanging resolver delays a dial by more than 100 ms")
		}
	})
}

func TestOneOfTwoContainersStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := startEngine(t, "api", true)
		e.zone.set(time.Hour, nil, "10.0.0.1", "10.0.0.2")
		wait(2 * time.Second)
		e.faults.Store("10.0.0.1", syscall.ECONNREFUSED)
		e.want("while the first refuses", "10.0.0.2")
		e.zone.set(0, errServerFailure)
		e.faults.Clear()
		wait(time.Minute)
		for range 2 {
			e.want("when the first address has a new owner", "10.0.0.2")
		}
	})
}

func TestWaitingDialDoesNotReachTheNextContainer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := startEngine(t, "api", true)
		e.zone.set(0, errServerFailure)
		e.faults.Store("10.0.0.1", 3*time.Second)
		go e.reach(time.Second)
		e.want("after another dial has failed", "")
	})
}
