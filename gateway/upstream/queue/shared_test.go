package queue

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// network is sets that reach each other in memory.
type network struct {
	t    *testing.T
	sets []*Set

	mu      sync.Mutex // guards the fields below
	cut     map[*Set]bool
	streams map[*Set][]io.Closer
	serving sync.WaitGroup
}

// onNetwork runs a test in fake time, after the first owners have settled.
func onNetwork(t *testing.T, nodes int, test func(*testing.T, *network)) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{t: t, cut: map[*Set]bool{}, streams: map[*Set][]io.Closer{}}
		byID := map[string]*Set{}
		for i := range nodes {
			s := NewSet(slog.New(slog.DiscardHandler))
			n.sets, byID[fmt.Sprint(i)] = append(n.sets, s), s
			s.Connect(func(_ context.Context, node string) (io.ReadWriteCloser, error) { return n.dial(s, byID[node]) })
		}
		defer n.serving.Wait()
		for _, s := range n.sets {
			defer s.Close()
		}
		n.agree(nil)
		time.Sleep(2 * settle)
		test(t, n)
	})
}

func (n *network) dial(from, to *Set) (io.ReadWriteCloser, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cut[from] || n.cut[to] {
		return nil, errors.New("no route")
	}
	near, far := net.Pipe()
	n.streams[from], n.streams[to] = append(n.streams[from], near), append(n.streams[to], far)
	n.serving.Go(func() { to.Serve(far) })
	return near, nil
}

// setCut ends the streams of a node, and decides whether it can have new ones.
func (n *network) setCut(s *Set, cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[s] = cut
	for _, stream := range n.streams[s] {
		stream.Close()
	}
}

// agree tells all nodes that all are alive, except dead, which may be nil.
func (n *network) agree(dead *Set) {
	var owners []Node
	for i, s := range n.sets {
		if s != dead {
			owners = append(owners, Node{ID: fmt.Sprint(i), Name: fmt.Sprint(i), Region: fmt.Sprint("r", i)})
		}
	}
	for i, s := range n.sets {
		if s != dead {
			s.SetView(View{Self: fmt.Sprint(i), Owners: owners, Gateways: len(n.sets)})
		}
	}
}

// open returns a shared queue on each node, that of the owner first.
func (n *network) open(name string, limit, size int) (queues []*Queue) {
	for i, s := range n.sets {
		q := s.Open(name, name)
		q.Configure(Settings{MaxConnections: limit, Size: size, Timeout: time.Minute, Shared: true})
		queues = append(queues, q)
		if q.owner.ID == fmt.Sprint(i) {
			queues[0], queues[i] = q, queues[0]
		}
	}
	return queues
}

// request is a request that waits in the background.
type request struct {
	*Request
	cancel func()
	done   chan error
	state  string
}

func (n *network) send(q *Queue) *request {
	time.Sleep(time.Millisecond)
	ctx, cancel := context.WithCancel(n.t.Context())
	r := &request{Request: q.Enter(), cancel: cancel, done: make(chan error, 1), state: "waits"}
	go func() { r.done <- r.Wait(ctx, func() Need { return Need{Destinations: []Destination{1}} }) }()
	synctest.Wait()
	return r
}

// want checks the states of the requests: waits, holds, full, timeout or canceled.
func (n *network) want(states string, requests ...*request) {
	n.t.Helper()
	synctest.Wait()
	var got []string
	for _, r := range requests {
		select {
		case err := <-r.done:
			r.state = map[error]string{nil: "holds", ErrFull: "full", ErrTimeout: "timeout", context.Canceled: "canceled"}[err]
		default:
		}
		got = append(got, r.state)
	}
	if !slices.Equal(got, strings.Fields(states)) {
		n.t.Fatalf("the requests are %v, want %s", got, states)
	}
}

func TestLimitOrderAndSizeHoldForAllNodes(t *testing.T) {
	onNetwork(t, 3, func(t *testing.T, n *network) {
		q := n.open("c", 1, 3)
		a, b, c, d, e := n.send(q[1]), n.send(q[2]), n.send(q[0]), n.send(q[1]), n.send(q[2])
		n.want("holds waits waits waits full", a, b, c, d, e)
		time.Sleep(20 * time.Second) // an owner that answers is never replaced by a share
		if s := q[2].Status(); s.Waiting != 1 || s.Elsewhere != 2 || s.Alone || s.WaitMs < 20_000 {
			t.Errorf("the status is %+v", s)
		}
		b.cancel()
		n.want("canceled waits waits", b, c, d)
		a.Close()
		n.want("holds waits", c, d)
		time.Sleep(time.Minute)
		n.want("timeout", d)
	})
}

func TestNodeWithAHigherLimitOvertakesNobody(t *testing.T) {
	onNetwork(t, 3, func(_ *testing.T, n *network) {
		q := n.open("c", 1, 10)
		q[2].Configure(Settings{MaxConnections: 2, Size: 10, Timeout: time.Minute, Shared: true})
		a, b, c, d := n.send(q[2]), n.send(q[2]), n.send(q[1]), n.send(q[2])
		n.want("holds holds waits waits", a, b, c, d)
		a.Close()
		n.want("waits waits", c, d)
		b.Close()
		n.want("holds holds", c, d)
	})
}

func TestNewOwnerRebuildsTheCount(t *testing.T) {
	onNetwork(t, 3, func(_ *testing.T, n *network) {
		q := n.open("c", 3, 10)
		ofDead, a, b, c, d := n.send(q[0]), n.send(q[1]), n.send(q[2]), n.send(q[2]), n.send(q[1])
		n.want("holds holds holds waits waits", ofDead, a, b, c, d)
		n.setCut(q[0].set, true)
		n.agree(q[0].set)
		time.Sleep(settle - beat)
		n.want("waits waits", c, d)
		time.Sleep(2 * beat)
		n.want("holds waits", c, d)
	})
}

// A region without a live node is like none.
func TestOwnerIsInItsRegion(t *testing.T) {
	onNetwork(t, 3, func(t *testing.T, n *network) {
		queues := n.open("q", 1, 10)
		byHash := queues[0].Status().Owner
		for region, owner := range map[string]string{"r0": "0", "r1": "1", "r2": "2", "nowhere": byHash, "": byHash} {
			for _, q := range queues {
				q.Configure(Settings{MaxConnections: 1, Size: 10, Timeout: time.Minute, Shared: true, OwnerRegion: region})
			}
			first, second := n.send(queues[1]), n.send(queues[2])
			n.want("holds waits", first, second)
			first.Close()
			n.want("holds", second)
			second.Close()
			if s := queues[2].Status(); s.Owner != owner || s.Alone || s.OwnerRegion != region {
				t.Errorf("with region %q, the queue is %+v, want the owner %s", region, s, owner)
			}
		}
	})
}

func TestNodeWithoutOwnerUsesItsShare(t *testing.T) {
	onNetwork(t, 3, func(t *testing.T, n *network) {
		q := n.open("c", 6, 3)
		n.setCut(q[1].set, true)
		a, b, c := n.send(q[1]), n.send(q[1]), n.send(q[1])
		time.Sleep(waitTimeout + 2*beat)
		n.want("holds holds waits", a, b, c)
		d, e, f := n.send(q[1]), n.send(q[1]), n.send(q[1])
		n.want("waits waits full", d, e, f) // the size is not divided
		d.cancel()
		e.cancel()
		a.Close()
		n.want("holds", c)
		if !q[1].Status().Alone {
			t.Error("the status does not say that the node is alone")
		}
		n.setCut(q[1].set, false)
		time.Sleep(2 * beat)
		n.want("holds holds holds holds waits", n.send(q[1]), n.send(q[1]), n.send(q[0]), n.send(q[2]), n.send(q[2]))
	})
}

func TestPlacesOutliveAStreamButNotTheirNode(t *testing.T) {
	onNetwork(t, 3, func(_ *testing.T, n *network) {
		q := n.open("c", 1, 10)
		a, b := n.send(q[1]), n.send(q[2])
		n.setCut(q[1].set, false)
		time.Sleep(10 * waitTimeout)
		n.want("holds waits", a, b)
		n.setCut(q[1].set, true)
		time.Sleep(waitTimeout + beat)
		n.want("holds", b)
	})
}

// A queue that was configured while its node was cut off must not begin with its share.
func TestIdleQueueForgetsThatItHadNoOwner(t *testing.T) {
	onNetwork(t, 3, func(_ *testing.T, n *network) {
		q := n.open("c", 1, 10)
		q[1].set.SetView(View{Self: q[1].view.Self, Gateways: 3})
		q[1].Status()
		n.agree(nil)
		n.want("holds waits", n.send(q[0]), n.send(q[1]))
	})
}

func TestMessagesDontGrowWithNodesOrIdleQueues(t *testing.T) {
	const requests = 200
	perRequest := map[int]float64{}
	for _, nodes := range []int{3, 100} {
		onNetwork(t, nodes, func(t *testing.T, n *network) {
			sent := func() (sum uint64) {
				synctest.Wait()
				for _, s := range n.sets {
					sum += s.Messages()
				}
				return sum
			}
			var busy []*Queue
			for i := range 10 * nodes {
				busy = n.open(fmt.Sprint("c", i), 1, 10)
			}
			time.Sleep(time.Minute)
			if sent() != 0 {
				t.Fatalf("%d nodes have sent %d messages without a request", nodes, sent())
			}
			var before uint64
			for i := range nodes + requests {
				if i == nodes { // all streams are open
					before = sent()
				}
				r := n.send(busy[i%nodes])
				n.want("holds", r)
				r.Close()
			}
			after := sent()
			perRequest[nodes] = float64(after-before) / requests
			time.Sleep(3 * idleAfter)
			if sent() != after {
				t.Errorf("%d nodes have sent %d messages after the last request", nodes, sent()-after)
			}
		})
	}
	t.Logf("messages for each request, by the number of nodes: %v", perRequest)
	if perRequest[3] > 3.1 || perRequest[100] > 3.1 {
		t.Errorf("a request needs %v messages, want 3", perRequest)
	}
}

func TestOwnerEndsAStreamWithInvalidInput(t *testing.T) {
	for name, line := range map[string]string{
		"no JSON": "hello", "long line": strings.Repeat(" ", maxLine+1), "long name": `{"id":1,"queue":"` + strings.Repeat("x", maxName+1) + `"}`,
	} {
		onNetwork(t, 2, func(t *testing.T, n *network) {
			stream, _ := n.dial(n.sets[0], n.sets[1])
			began := time.Now()
			io.WriteString(stream, "{\"session\":\"s\"}\n"+line+"\n")
			if replies, _ := io.ReadAll(stream); len(replies) > 0 || time.Since(began) > 0 {
				t.Errorf("%s: the stream has ended after %v with %q", name, time.Since(began), replies)
			}
		})
	}
}

// After a one-way cut, the node that was cut off spreads its belief that the owner is dead, until the owner refutes it.
func TestRumourOfTheOwnersDeathFreesNoPlace(t *testing.T) {
	for name, finish := range map[string]func(n *network, holding, waiting *request){
		"refuted": func(n *network, holding, waiting *request) {
			n.agree(nil)
			time.Sleep(2 * waitTimeout)
			n.want("waits", waiting)
			holding.Close()
		},
		"closed":  func(_ *network, holding, _ *request) { holding.Close() },
		"left":    func(_ *network, holding, _ *request) { holding.LeaveDestination() },
		"lasting": func(*network, *request, *request) { time.Sleep(waitTimeout + beat) },
	} {
		t.Run(name, func(t *testing.T) {
			onNetwork(t, 3, func(t *testing.T, n *network) {
				q := n.open("c", 1, 3)
				holding, waiting := n.send(q[1]), n.send(q[2])
				view := *q[1].set.view.Load()
				view.Owners = slices.DeleteFunc(slices.Clone(view.Owners), func(o Node) bool { return o == q[0].owner })
				q[1].set.SetView(view)
				n.want("holds waits", holding, waiting)
				view.Owners = nil // further rumours make the node believe that it is cut off
				q[1].set.SetView(view)
				time.Sleep(2 * beat)
				n.want("waits", waiting)
				finish(n, holding, waiting)
				n.want("holds", waiting)
			})
		})
	}
}
