package agenttest_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/internal/base/finding"
	"grapevine/kv"
)

// diskProfile is the profile of all seeds if GRAPEVINE_DISKS is set.
func diskProfile() seedProfile {
	type steps = []func(*seedRun)
	return seedProfile{
		"failing disks", 3,
		steps{(*seedRun).failDisk, (*seedRun).crashOnFailingDisk, (*seedRun).damageFile, (*seedRun).failDisk, (*seedRun).crash},
		steps{(*seedRun).write, (*seedRun).write, (*seedRun).transfer},
	}
}

// playDisks is a short run on a small cluster, which begins with a fault of a disk.
func (r *seedRun) playDisks() {
	r.profile = diskProfile()
	size := 3 + r.random.IntN(2)
	capable := 3
	if size == 3 {
		capable = anyOf(r, []int{1, 1, 2, 3})
	}
	r.form(size, capable)
	r.configure()
	r.dueFaults = append(r.dueFaults, anyOf(r, r.profile.faults[:3]))
	r.round()
	r.healAll()
	r.checkHealed()
	r.checkWhole()
	r.checkBill()
}

func (r *seedRun) failDisk() {
	r.failDiskOf(r.victim())
	r.write() // only a commit meets the fault
}

func (r *seedRun) failDiskOf(n *seedNode) {
	fault := diskFault{
		file:  anyOf(r, []string{storeFile, logFile, allFiles}),
		late:  r.chance(0.5),
		skips: anyOf(r, []int{0, 0, 1, 2}),
		times: anyOf(r, []int{lasting, lasting, 1, 3}),
	}
	if n.role == "edge" {
		fault.file = storeFile
	}
	r.injectAtHost(n, func(h *hostModel) { h.diskFault = fault }, "the disk of %s (%s) fails: %+v", n, n.role, fault)
}

// crashOnFailingDisk crashes a node soon after its disk has begun to fail, and starts it on that disk.
func (r *seedRun) crashOnFailingDisk() {
	n := r.victim()
	r.failDiskOf(n)
	r.write()
	r.pause(anyOf(r, []time.Duration{r.between(0, 20*time.Millisecond), r.between(0, 8*time.Second)}))
	r.note("%s crashes and starts", n)
	r.halt(n, n.Crash)
	r.start(n)
}

// damageFile damages a file of a stopped node. The operator then does only what the node asks for.
func (r *seedRun) damageFile() {
	r.calm()
	n := r.victim()
	r.halt(n, anyOf(r, []func(){n.Stop, n.Crash}))
	patterns := []string{storeFile, logFile, logFile, "raft/snapshots/*.snap"}
	paths, _ := filepath.Glob(n.File(anyOf(r, patterns))) // the patterns are valid
	if len(paths) == 0 {
		paths = []string{n.File(storeFile)}
	}
	path := paths[len(paths)-1]
	r.damage(path)
	if path == n.File(storeFile) {
		r.removeStoreIfCorrupt(n)
	} else if r.chance(0.4) {
		r.failDiskOf(n)
	}
	r.start(n)
	r.write()
	r.pause(10 * time.Second) // until then, the leader may still list its old server
	r.checkCatchUp()
	r.healAll()
	r.awaitCalls()
	if slices.Equal(r.voters.current, []*seedNode{n}) {
		r.recoverIfAsked(n)
	}
	r.checkVoters()
}

func (r *seedRun) damage(path string) {
	data := readDiskFile(r.t, path)
	var used []int // most of a file is empty
	for i, b := range data {
		if b != 0 {
			used = append(used, i)
		}
	}
	if len(used) == 0 {
		return
	}
	at, kind := anyOf(r, used), anyOf(r, []string{"a flipped bit", "zeros", "its end"})
	switch kind {
	case "a flipped bit":
		data[at] ^= 1 << r.random.IntN(8)
	case "zeros":
		clear(data[at:min(at+4096, len(data))])
	default:
		data = data[:at]
	}
	r.note("damage: %s has %s at byte %d", path, kind, at)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		r.t.Fatal(err)
	}
}

// removeStoreIfCorrupt does what an agent does before it starts its node.
func (r *seedRun) removeStoreIfCorrupt(n *seedNode) {
	if _, err := storedCopy(r.t, n.Simulated); errors.As(err, new(*kv.CorruptError)) {
		r.note("the store of %s is corrupt", n)
		remove(r.t, n.Simulated, storeFile)
	}
}

func asksForRecovery(n *agenttest.Simulated) bool {
	return slices.ContainsFunc(n.Cluster.NodeState().Findings, func(f finding.Finding) bool {
		return f.Code == "raft_stopped" && strings.Contains(f.Remedy, "agent raft recover")
	})
}

func (r *seedRun) recoverIfAsked(soleVoter *seedNode) {
	if !r.await(recoveryTime, func() bool { return soleVoter.Cluster.Leads() || asksForRecovery(soleVoter.Simulated) }) {
		r.violated(disksRecover, "%s neither leads nor asks for a recovery", soleVoter)
	}
	if soleVoter.Cluster.Leads() {
		return
	}
	r.retry("the recovery", func(ctx context.Context) error {
		_, err := soleVoter.Cluster.Recover(ctx)
		return err
	})
}

// anyDiskFails limits the checks that read files to the times when they matter.
func (r *seedRun) anyDiskFails() bool {
	return slices.ContainsFunc(r.nodes, func(n *seedNode) bool { return r.model.hosts[n].diskFails() })
}

// majorityHas reports whether a condition holds for the synced logs of a majority of the voters.
func (r *seedRun) majorityHas(holds func(log []byte) bool) bool {
	isMajority := func(voters []*seedNode) bool {
		lacking := func(n *seedNode) bool { return !holds(n.disk.synced(n.File(logFile))) }
		return 2*len(slices.DeleteFunc(slices.Clone(voters), lacking)) > len(voters)
	}
	r.observeVoters()
	return isMajority(r.voters.current) || isMajority(r.voters.previous)
}

// checkWriteIsOnDisk checks a write that has just been acknowledged.
func (r *seedRun) checkWriteIsOnDisk(key string) {
	hasKey := func(file []byte) bool { return bytes.Contains(file, []byte(key)) }
	if r.anyDiskFails() && !r.majorityHas(hasKey) {
		r.violated(promisesAreOnDisk, "%s is not in the logs of a majority of %v", key, r.voters.current)
	}
}

// highestTerm returns the highest number that a log's file has under one of Raft's names. bbolt stores a value right after its name.
func highestTerm(log []byte, name string) (term uint64) {
	for _, rest := range bytes.Split(log, []byte(name))[1:] {
		term = max(term, binary.BigEndian.Uint64(rest))
	}
	return term
}

// checkDisk checks that a node leaves a file alone after a failed sync, and that the votes for a new leader are on disk.
func (r *seedRun) checkDisk(n *seedNode) {
	if path := n.disk.reusedFile(); path != "" {
		r.violated(promisesAreOnDisk, "%s was written again after a failed sync", path)
	}
	led := n.leads
	n.leads = n.Cluster.Leads()
	if led || !n.leads || !r.anyDiskFails() {
		return
	}
	term := highestTerm(readDiskFile(r.t, n.File(logFile)), "CurrentTerm")
	if !r.majorityHas(func(log []byte) bool { return highestTerm(log, "LastVoteTerm") >= term }) {
		r.violated(promisesAreOnDisk, "%s leads in term %d without stored votes of a majority of %v", n, term, r.voters.current)
	}
}

// checkStoresAgain checks that each node whose disk has failed has all acknowledged writes in its file.
func (r *seedRun) checkStoresAgain() {
	r.checkEventually(disksRecover, "doesn't store again", func(n *seedNode) bool {
		if n.disk.failures() == 0 {
			return true
		}
		stored, err := storedCopy(r.t, n.Simulated)
		return err == nil && stored.View().Rev().Compare(r.promises.newest) >= 0 && n.Store.Disk().Problem() == nil
	})
	for _, n := range r.nodesWhere(func(n *seedNode) bool { return n.disk.failures() > 0 }) {
		r.note("%s stores again after %d failed commits", n, n.disk.failures())
	}
}
