package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/membership"
	"grapevine/agent/nodeauth"
	"grapevine/agent/secrets"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// phase describes the ring in the node's store.
func (n *testNode) phase() string {
	ring, _, _ := n.keyring.stored()
	return fmt.Sprint(ring.Generation, " ", ring.Phase)
}

// rotate starts a rotation of the gossip key, and returns its generation.
func (s *simulation) rotate() uint64 {
	s.t.Helper()
	generation, err := s.a.keyring.rotate(s.t.Context(), nil, "")
	must(s.t, err)
	s.spread()
	return generation
}

// advance lets some nodes apply their ring, and the leader take one step. It returns the phase after that.
func (s *simulation) advance(nodes ...*testNode) string {
	s.t.Helper()
	for _, n := range nodes {
		must(s.t, n.keyring.apply(s.t.Context(), nil))
	}
	must(s.t, s.a.keyring.step(s.t.Context()))
	s.spread()
	return s.a.phase()
}

// interrupted calls before ahead of each write.
type interrupted struct {
	proposer
	before func(kv.Txn) error
}

func (p interrupted) Propose(ctx context.Context, t kv.Txn) (kv.Result, error) {
	if err := p.before(t); err != nil {
		return kv.Result{}, err
	}
	return p.proposer.Propose(ctx, t)
}

func TestEachPhaseOfARotationWaitsForAllNodes(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		expect(t, s.advance(a, b), "0 done")
		expect(t, s.rotate(), 1)
		expect(t, s.advance(), "1 add")
		pass(time.Minute - 1)
		expect(t, sentence(a.keyring.alarm), "")
		pass(1)
		testutil.Contains(t, sentence(a.keyring.alarm), "waiting for a, b, and")
		expect(t, s.advance(a), "1 add")
		testutil.Contains(t, sentence(a.keyring.alarm), "waiting for b, and")
		expect(t, s.advance(b), "1 use")
		expect(t, sentence(a.keyring.alarm), "")
		expect(t, s.rotate(), 2) // it follows the current one
		expect(t, s.advance(a), "1 use")
		b.respond(callKeyring, errors.New("busy"))
		expect(t, s.advance(b), "1 use")
		shown, err := a.n.Keyring(t.Context())
		must(t, err)
		ids := a.keyring.response().Has
		expect(t, shown, membership.Keyring{Generation: 1, Phase: "use", Again: true, Keys: ids, Nodes: []membership.KeyringNode{
			{Node: "a", Uses: ids[0], Has: ids, Ready: true}, {Node: "b", Problem: "busy"},
		}})
		b.restore(callKeyring)
		for _, want := range []string{"1 done", "2 add", "2 use", "2 done"} {
			expect(t, s.advance(a, b), want)
		}
		expect(t, timed(func() { a.keyring.awaitRotation(within(t, time.Second), 1) }), 0)
		expect(t, timed(func() { a.keyring.awaitRotation(within(t, time.Second), 2) }), 0)
		expect(t, timed(func() { a.keyring.awaitRotation(within(t, time.Second), 3) }), time.Second)
		must(t, a.keyring.apply(t.Context(), nil))
		shown, err = a.n.Keyring(t.Context())
		must(t, err)
		expect(t, []bool{shown.Nodes[0].Ready, shown.Nodes[1].Ready}, []bool{true, false}) // b still has the old key
		expect(t, s.advance(a, b), "2 done")
		expect(t, b.id.GossipKeys(), a.id.GossipKeys())
		expect(t, b.log.Count("gossip keys changed"), 6)
	})
}

func TestRotateKeysReturnsTheProgress(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		testutil.ErrorContains(t, errorOf(b.n.RotateKeys(t.Context())), "this node is an edge")
		a.resume(a.keyring.follow)
		a.resume(func(ctx context.Context) { a.keyring.advance(ctx, func() bool { return true }) })
		ctx := within(t, 10*time.Second)
		shown, err := a.n.RotateKeys(ctx)
		must(t, errors.Join(err, ctx.Err()))
		expect(t, shown.Phase, "add")
		b.resume(b.keyring.follow)
		took := timed(func() { shown, err = a.n.RotateKeys(t.Context()) })
		must(t, err)
		expect(t, []any{shown.Generation, shown.Phase, shown.Nodes[1].Ready}, []any{uint64(2), "done", true})
		expect(t, took < 25*time.Second, true) // it did not wait for its time limit
	})
}

func TestRotationSurvivesAConcurrentOne(t *testing.T) {
	simulate(t, "voter", func(t *testing.T, s *simulation) {
		r := s.a.keyring
		r.proposer = interrupted{s.a.n, func(kv.Txn) error { return errors.New("no quorum") }}
		testutil.ErrorContains(t, errorOf(r.rotate(t.Context(), nil, "")), "no quorum")
		for _, key := range []kv.Key{"cluster/first", "cluster/second"} { // without a stored ring, and with one
			r.proposer = interrupted{s.a.n, func(kv.Txn) error {
				r.proposer = s.a.n
				return errorOf(r.rotate(t.Context(), nil, ""))
			}}
			generation, err := r.rotate(t.Context(), []kv.Op{kv.Put(key, []byte("1"))}, "")
			_, written := s.a.store.View().Get(key)
			expect(t, []any{generation, err, written}, []any{uint64(2), nil, true})
		}
	})
}

func TestLeaderReportsARingThatItCantRead(t *testing.T) {
	simulate(t, "voter", func(t *testing.T, s *simulation) {
		a, r := s.a, s.a.keyring
		stuck := func() {
			r.setWaiting([]membership.KeyringNode{{Node: "b"}})
			pass(time.Minute)
		}
		stuck()
		s.advance()
		expect(t, sentence(r.alarm), "")
		stuck()
		r.lead(canceled())
		expect(t, sentence(r.alarm), "")

		s.write(kv.Put(nodeauth.RingKey, []byte("{}")))
		for _, err := range []error{r.apply(t.Context(), nil), errorOf(a.n.RotateKeys(t.Context())), errorOf(a.n.Keyring(t.Context())), errorOf(r.serveKeys(t.Context(), struct{}{}))} {
			testutil.ErrorContains(t, err, "signature")
		}
		expect(t, timed(func() { r.awaitRotation(within(t, time.Second), 1) }), 0)
		r.lead(within(t, 8*time.Second))
		expect(t, a.log.Count("can't continue"), 2)
	})
}

func TestEdgeAsksAVoterForItsKeys(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		response, err := ask(b, a, callKeys)
		must(t, err)
		expect(t, response, keysResponse{}) // the first key comes with the admission
		b.resume(b.keyring.follow)
		a.respond(callKeys, errors.New("busy"))
		s.rotate()
		pass(time.Second)
		if n := len(b.log.Lines("can't update the gossip keys", "voter a: busy")); n < 2 || n > 8 {
			t.Errorf("%d attempts in the first second", n)
		}
		b.pause()

		a.respond(callKeys, keysResponse{Keys: [][]byte{bytes.Repeat([]byte{1}, 32)}})
		must(t, b.keyring.apply(t.Context(), nil)) // it can still encrypt
		expect(t, len(b.id.GossipKeys()), 1)
		ring, _, _ := a.keyring.stored()
		for _, want := range []string{"gossip key " + ring.Keys[1].ID + ": no node provided it", "no node provided them"} {
			ring = ring.Advance()
			value, _ := a.id.Authority().EncodeRing(ring)
			s.write(kv.Put(nodeauth.RingKey, value))
			testutil.ErrorContains(t, b.keyring.apply(t.Context(), nil), want)
		}

		a.restore(callKeys)
		must(t, errorOf(ask(b, a, callKeys)))
		must(t, errorOf(a.n.Propose(t.Context(), kv.Txn{Then: []kv.Op{kv.Put(kv.Key(deniedPrefix+b.node), []byte("{}"))}})))
		testutil.ErrorContains(t, errorOf(ask(b, a, callKeys)), "was revoked")
		a.stop()
		testutil.ErrorContains(t, b.keyring.apply(t.Context(), nil), "no voter is alive")
	})
}

func TestRingFromAnotherNodeCountsUntilTheStoreHasIt(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, r := s.a, s.b.keyring
		offer := func(ring nodeauth.Ring) keysResponse {
			value, _ := a.id.Authority().EncodeRing(ring)
			keys, _, _ := a.id.RingKeys(ring, nil)
			return keysResponse{value, keys}
		}
		state := func() string {
			must(t, r.dropLocalRing())
			_, kept := r.store.Local(localKeyring)
			return fmt.Sprintf("%s %d %t", r.response().Phase, len(r.response().Has), kept)
		}
		add, _ := a.id.Authority().Rotate(a.id.Ring())
		use := offer(add.Advance())
		testutil.ErrorContains(t, r.acceptRing(t.Context(), keysResponse{Ring: []byte("{}")}), "signature")
		testutil.ErrorContains(t, r.acceptRing(t.Context(), keysResponse{Ring: use.Ring}), "are missing")
		expect(t, state(), "done 1 false")

		s.write(kv.Put(nodeauth.RingKey, offer(add).Ring))
		must(t, r.acceptRing(t.Context(), offer(add)))
		expect(t, state(), "add 2 false")
		must(t, a.keyring.apply(t.Context(), nil))
		must(t, r.acceptRing(t.Context(), use))
		must(t, r.acceptRing(t.Context(), offer(add)))
		expect(t, state(), "use 2 true")
		s.write(kv.Put(nodeauth.RingKey, []byte("{}")))
		expect(t, state(), "use 2 true")
		s.write(kv.Put(nodeauth.RingKey, use.Ring))
		expect(t, state(), "use 2 false")

		r.recordKeyIDs(use.Keys[:1]) // as after an attempt that failed halfway
		must(t, r.apply(t.Context(), nil))
		expect(t, state(), "use 2 false")
		r.recordKeyIDs([][]byte{use.Keys[1], use.Keys[0]})
		must(t, r.apply(t.Context(), nil))
		expect(t, r.response().Has, []string{add.Keys[1].ID, add.Keys[0].ID})

		s.write(kv.Put(nodeauth.RingKey, []byte("{}")))
		must(t, r.store.SetLocal(localKeyring, []byte("of another cluster")))
		testutil.ErrorContains(t, errorOf(r.newest()), "signature")
		must(t, r.acceptRing(t.Context(), use))
		expect(t, state(), "use 2 true")
	})
}

func TestNodeThatMissedARotationAsksTheMissingMembers(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		s.network.Partition([]string{a.ip}, []string{b.ip})
		b.stopped = true
		s.await("two halves", func() bool { return len(a.others())+len(b.others()) == 0 })
		s.rotate()
		for range 3 {
			s.advance(a)
		}
		s.network.Heal()
		a.respond(callHead, b.head())
		b.reachMissing(t.Context())
		expect(t, b.n.Behind(), false)
		a.respond(callHead, headResponse{Epoch: a.rev().Epoch, Rev: a.rev().Rev + 1})
		b.reachMissing(t.Context())
		expect(t, b.n.Behind(), true)
		a.respond(callKeys, keysResponse{})
		b.keyring.askMissing(t.Context())
		a.respond(callKeys, keysResponse{Ring: []byte("{}")})
		b.keyring.askMissing(t.Context())
		a.restore(callKeys)
		b.resume(b.keyring.follow)
		pass(2 * keyringEvery)
		expect(t, b.id.GossipKeys(), a.id.GossipKeys())
		expect(t, b.log.Count("rejected gossip keys"), 1)
	})
}

// putSecret returns the write of a value with a secret, padded to size.
func putSecret(t *testing.T, box *secrets.Box, name string, size int) kv.Op {
	t.Helper()
	key := "cluster/acme/" + name
	sealed, err := box.Seal(key, []byte("secret"))
	must(t, err)
	value := encoded(sealed)
	return kv.Put(kv.Key(key), append(value, bytes.Repeat([]byte(" "), max(0, size-len(value)))...))
}

func TestRotationEncryptsSecretsAgainBeforeItEnds(t *testing.T) {
	simulate(t, "voter", func(t *testing.T, s *simulation) {
		a, r := s.a, s.a.keyring
		old, _ := secrets.NewBox(a.id.GossipKeys()...)
		foreign, _ := secrets.NewBox(make([]byte, 32))
		s.write(putSecret(t, foreign, "0", 1))
		for _, name := range []string{"1", "2", "3", "4", "5", "6"} {
			s.write(putSecret(t, old, name, renewBytes/4))
		}
		changes := 0
		r.onKeys = func() { changes++ }
		s.rotate()
		expect(t, s.advance(a), "1 use")
		must(t, r.apply(t.Context(), nil))
		expect(t, changes, 2)
		s.write(putSecret(t, r.secrets, "7", 1))

		var sizes []int
		overwriteAt := func(write int, name string) {
			sizes = nil
			r.proposer = interrupted{a.n, func(txn kv.Txn) error {
				sizes = append(sizes, len(txn.Then))
				if len(sizes) == write {
					s.write(putSecret(t, old, name, renewBytes/4))
				}
				return nil
			}}
			testutil.ErrorContains(t, r.step(t.Context()), errOldSecrets.Error())
		}
		overwriteAt(1, "1")
		expect(t, sizes, []int{4})
		overwriteAt(2, "6")
		expect(t, sizes, []int{4, 2})
		overwriteAt(2, "1") // the leader refuses the last phase
		expect(t, sizes, []int{2, 1})
		expect(t, s.advance(), "1 done")
		must(t, r.apply(t.Context(), nil))
		expect(t, len(a.id.GossipKeys()), 1)
		s.advance()
		logged := a.log.Count("can't be decrypted any more")
		s.advance()
		expect(t, []int{logged, a.log.Count("can't be decrypted any more")}, []int{5, 5})
	})
}

// A leader of the first release doesn't encrypt the secrets again.
func TestKeyOfStoredSecretsIsKept(t *testing.T) {
	simulate(t, "voter", func(t *testing.T, s *simulation) {
		a, box := s.a, s.a.keyring.secrets
		s.write(putSecret(t, box, "key", 1))
		a.keyring.secrets = nil
		s.rotate()
		for range 3 {
			s.advance(a)
			expect(t, len(a.id.GossipKeys()), 2)
		}
		a.keyring.secrets = box
		must(t, a.keyring.useForSecrets(a.id.GossipKeys()))
		s.write(kv.Put("cluster/other", []byte("1")))
		expect(t, s.advance(), "1 done")
		s.advance(a)
		expect(t, len(a.id.GossipKeys()), 1)
	})
}

func TestPhaseThatBeginsWhileAnEdgeAsksForKeysIsAppliedAtOnce(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		a, b := s.a, s.b
		s.rotate()
		ring, _, _ := a.keyring.stored()
		keys, _, _ := a.id.RingKeys(ring, nil)
		answer := make(chan struct{})
		a.fake(callKeys, func(w http.ResponseWriter, _ *http.Request) {
			<-answer
			_, _ = w.Write(encoded(keysResponse{Keys: keys}))
		})
		b.resume(b.keyring.follow)
		next, _ := a.id.Authority().EncodeRing(ring.Advance())
		s.write(kv.Put(nodeauth.RingKey, next))
		close(answer)
		pass(0)
		expect(t, b.keyring.response().Uses, ring.Keys[1].ID)
	})
}

func TestKeyringRestsWithoutARotation(t *testing.T) {
	simulate(t, "voter", func(t *testing.T, s *simulation) {
		var polls atomic.Int32
		r := s.a.keyring
		s.a.resume(r.follow)
		s.a.resume(func(ctx context.Context) { r.advance(ctx, func() bool { return polls.Add(1) > 0 }) })
		s.write(kv.Put("cluster/other", []byte("1")))
		pass(time.Minute)
		expect(t, int(polls.Load()), 0)
		shown, err := s.a.n.RotateKeys(t.Context())
		expect(t, []any{shown.Phase, err}, []any{"done", nil})
		pass(time.Minute)
		polls.Store(0)
		pass(time.Minute)
		expect(t, int(polls.Load()), 0)
	})
}
