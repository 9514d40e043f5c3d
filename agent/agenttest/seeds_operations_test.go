package agenttest_test

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/agent/service/revocationservice"
	"grapevine/gateway/httpcache/purge"
	"grapevine/kv"
)

// seedPromises records what the cluster has promised.
type seedPromises struct {
	names       int // number of names so far
	bytes       int // of all attempted writes
	newest      kv.Rev
	effects     []seedEffect
	rejected    []string // keys of writes that have reported that nothing was written
	unconfirmed []*unconfirmedChange
}

// seedEffect is the effect of an acknowledged command.
type seedEffect struct {
	name     string
	property string
	through  *seedNode
	rev      kv.Rev // zero for a purge
	holds    func(*seedNode) bool
}

type unconfirmedChange struct {
	key       string
	rev       kv.Rev
	sent      time.Time
	within    time.Duration
	confirmed bool // or perhaps confirmed
	// overtaken means that the only voter has had a date in the future, with which the manual says that it reverts the change.
	overtaken bool
}

// configure writes the routes that the operations use.
func (r *seedRun) configure() {
	first := r.nodes[0]
	r.openBill()
	r.useAuthority()
	first.MustSet("gateway/config/auth", fmt.Sprintf(`{"providers":{"main":{"authority":%q,"requireHttpsMetadata":false}}}`, r.origin.URL))
	first.MustSet("gateway/routes/jobs", respond("/jobs/{**rest}", "none"))
	first.MustSet("gateway/routes/private", `{"path":"/private","respond":{"body":"in"},"requireAuth":true}`)
	r.promises.newest = first.MustSet("gateway/routes/cached", fmt.Sprintf(`{"path":"/cached/{**rest}","backends":[%q],"cache":{}}`, r.origin.URL))
	token := r.origin.Token(nil)
	r.cluster.AwaitEqual(time.Minute)
	for _, n := range r.nodes {
		n.Await("an accepted token", time.Minute, func() bool { return n.get("/private", token).Code == http.StatusOK })
		if first := n.cachedResponse("/cached/0"); first == 0 || n.cachedResponse("/cached/0") != first {
			r.t.Fatalf("%s caches no responses", n)
		}
	}
	r.pause(stableAfter + time.Second)
}

func (n *seedNode) serviceKey() kv.Key { return kv.Key(instances + n.Name) }

func (r *seedRun) announce(n *seedNode) {
	value := fmt.Appendf(nil, `{"path":"/shop/{**rest}","address":%q}`, r.origin.URL)
	if err := ownKeys(r.t, n.Simulated).Put(n.serviceKey(), value); err != nil {
		r.t.Fatalf("%s: %v", n, err)
	}
}

func (r *seedRun) newName() string {
	r.promises.names++
	return fmt.Sprint("k", r.promises.names)
}

// client returns the node that gets a command, and prefers those with a fault.
func (r *seedRun) client() *seedNode {
	if len(r.faults) > 0 && r.chance(0.4) {
		if n := anyOf(r, r.faults).node; n.Up() {
			return n
		}
	}
	return r.victim()
}

// command sends a command that has an effect, and passes its response to then, unless that is nil.
func (r *seedRun) command(e seedEffect, target string, body any, forAll bool, then func(adminResponse)) {
	if forAll {
		target += "&wait=all"
	}
	sent := time.Now()
	r.call(e.through, http.MethodPost, target, body, func(response adminResponse) {
		if response.acknowledged() {
			e.rev = r.acknowledge(response)
			r.promises.effects = append(r.promises.effects, e)
		}
		if forAll && response.complete() {
			r.checkTrueOnAll(e, sent, response.Applied)
		}
		if then != nil {
			then(response)
		}
	})
}

// acknowledge records the revision of a response, and returns it.
func (r *seedRun) acknowledge(response adminResponse) kv.Rev {
	if response.Rev == "" {
		return kv.Rev{}
	}
	rev, err := kv.ParseRev(response.Rev, 0)
	if err != nil {
		r.t.Fatal(err)
	}
	if rev.Compare(r.promises.newest) > 0 {
		r.promises.newest = rev
	}
	return rev
}

// noise returns a JSON string that compresses badly.
func (r *seedRun) noise(size int) []byte {
	data := make([]byte, size*3/4)
	_, _ = rand.NewChaCha8([32]byte{byte(r.promises.names), byte(size), byte(size >> 8)}).Read(data) // never fails
	return []byte(`"` + base64.StdEncoding.EncodeToString(data) + `"`)
}

// writeThrough writes a new key, and overwrites other keys with size bytes in the same transaction.
func (r *seedRun) writeThrough(n *seedNode, size int, timeout time.Duration, forAll bool, then func(adminResponse)) {
	const part = 200_000
	key := "app/" + r.newName()
	txn := api.Txn{Then: []api.Op{{Put: &api.PutOp{Key: key, Value: []byte("1")}}}}
	for i := 0; i*part < size; i++ {
		txn.Then = append(txn.Then, api.Op{Put: &api.PutOp{Key: fmt.Sprint("app/padding/", i), Value: r.noise(min(size-i*part, part) + 4*i)}})
	}
	r.promises.bytes += size
	e := seedEffect{name: "the write of " + key, property: writesAreKept, through: n, holds: func(n *seedNode) bool { return n.Get(key) == "1" }}
	r.command(e, fmt.Sprint("/v1/txn?timeout=", min(timeout, operation.MaxBound)), txn, forAll, func(response adminResponse) {
		if response.acknowledged() {
			r.checkWriteIsOnDisk(key)
		}
		if response.NothingWritten {
			r.promises.rejected = append(r.promises.rejected, key)
		}
		if then != nil {
			then(response)
		}
	})
}

func (r *seedRun) write() {
	r.writeThrough(r.client(), anyOf(r, []int{0, 3000, 20_000}), 10*time.Second, r.chance(0.5), nil)
}

// largeSize returns the size of the next large write. The total is limited, because every node stores it.
func (r *seedRun) largeSize() int {
	const total = 30 << 20
	return max(0, min(2<<20+r.random.IntN(1800<<10), total/len(r.nodes)-r.promises.bytes))
}

func (r *seedRun) writeLarge() {
	r.writeThrough(r.client(), r.largeSize(), anyOf(r, []time.Duration{10 * time.Second, 2 * time.Minute}), r.chance(0.3), nil)
}

// cachedResponse returns the number of the origin's response that the node serves, or 0 after an error.
func (n *seedNode) cachedResponse(path string) int64 {
	number, _ := strconv.ParseInt(n.get(path, "").Body.String(), 10, 64)
	return number
}

// purge fills all caches with a response, and purges it.
func (r *seedRun) purge() {
	through, path := r.client(), "/cached/"+r.newName()
	for _, n := range r.running() {
		n.cachedResponse(path)
	}
	last := r.origin.responses.Load()
	e := seedEffect{name: "the purge of " + path, property: purgesArrive, through: through, holds: func(n *seedNode) bool {
		number := n.cachedResponse(path)
		return number == 0 || number > last
	}}
	r.command(e, "/v1/cache/purge?timeout=10s", purge.Purge{URL: path}, r.chance(0.7), nil)
}

// revoke revokes the subject of a token that was issued a moment ago.
func (r *seedRun) revoke() {
	if r.skipUnless(!clockIsUnchecked.If(r.timeIsUnknown())) {
		return
	}
	subject := r.newName()
	token := r.origin.Token(map[string]any{"sub": subject, "iat": time.Now().Add(-10 * time.Second).Unix(), "exp": time.Now().Add(24 * time.Hour).Unix()})
	e := seedEffect{name: "the revocation of " + subject, property: revocationsHold, through: r.client(), holds: func(n *seedNode) bool {
		return n.get("/private", token).Code != http.StatusOK
	}}
	r.command(e, "/v1/revocations?timeout=10s", revocationservice.RevocationRequest{Subject: subject}, r.chance(0.7), nil)
}

// timeIsUnknown reports whether the clock of a sole voter is wrong, and the other nodes can't have told it so yet.
func (r *seedRun) timeIsUnknown() bool {
	const measuringTime = 15 * time.Second
	if len(r.voters.current) != 1 {
		return false
	}
	voter := r.voters.current[0]
	return r.model.hosts[voter].clock != 0 && (time.Since(r.changed) < measuringTime || !linkedToAll(voter, r.nodes, r.model.works))
}

// writeUnconfirmed writes a change that must be confirmed, or confirms the last one.
func (r *seedRun) writeUnconfirmed() {
	changes := r.promises.unconfirmed
	if len(changes) > 0 && time.Since(changes[len(changes)-1].sent) < changes[len(changes)-1].within && r.chance(0.5) {
		r.confirm()
		return
	}
	name := r.newName()
	c := &unconfirmedChange{key: "gateway/routes/" + name, sent: time.Now(), within: r.between(30*time.Second, 90*time.Second)}
	txn := api.Txn{Then: []api.Op{{Put: &api.PutOp{Key: c.key, Value: []byte(respond("/"+name, name))}}}}
	r.promises.unconfirmed = append(changes, c)
	r.call(r.client(), http.MethodPost, fmt.Sprint("/v1/txn?confirmWithin=", c.within), txn, func(response adminResponse) {
		if response.acknowledged() {
			c.rev = r.acknowledge(response)
		}
	})
	if r.chance(0.7) { // the deadline must outlive its leader
		r.pause(r.between(time.Second, 5*time.Second))
		r.transfer()
	}
}

// confirm confirms whichever change is waiting.
func (r *seedRun) confirm() {
	r.call(r.client(), http.MethodPost, "/v1/confirm", struct{}{}, func(response adminResponse) {
		for _, c := range r.promises.unconfirmed {
			c.confirmed = c.confirmed || !response.NothingWritten
		}
	})
}

// transfer transfers the leadership, preferably to a voter with a fault.
func (r *seedRun) transfer() {
	var to membership.Transfer
	for _, f := range r.faults {
		if slices.Contains(r.runningVoters(), f.node) && !f.node.Cluster.Leads() && r.chance(0.8) {
			to.Node = f.node.Name
		}
	}
	r.call(r.client(), http.MethodPost, "/v1/raft/transfer-leadership", to, func(adminResponse) {})
}
