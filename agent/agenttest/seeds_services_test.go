package agenttest_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"grapevine/agent/service/outageservice"
	"grapevine/kv"
)

// seedJobs is the number of services that start, stop and crash during a run. Their paths lie below a broader route.
const seedJobs = 4

func jobKey(job int, n *seedNode) kv.Key {
	return kv.Key(fmt.Sprintf("gateway/instances/job%d/%s", job, n.Name))
}

// changeJobs takes the next step in the life of some services. It has its own random numbers and takes no time, so that it leaves
// the schedule of the faults alone.
func (r *seedRun) changeJobs() {
	random, running := rand.New(rand.NewPCG(uint64(r.seed), uint64(len(r.schedule)))), r.running()
	if len(running) == 0 {
		return
	}
	for job := range seedJobs {
		at := slices.IndexFunc(running, func(n *seedNode) bool { return n.jobEntry(job).Own != nil })
		n := running[random.IntN(len(running))]
		if at >= 0 {
			n = running[at]
		}
		entry, own, key := n.jobEntry(job), ownKeys(r.t, n.Simulated), jobKey(job, n)
		var err error
		switch choice := random.IntN(4); {
		case choice == 0: // the job is left alone in this round
		case at < 0 && choice == 1:
			r.note("job%d is dismissed at %s", job, n)
			r.call(n, http.MethodPost, "/v1/problems/dismiss", outageservice.Dismissal{IDs: []string{fmt.Sprint("route:job", job)}}, func(adminResponse) {})
		case at < 0:
			r.note("job%d starts at %s", job, n)
			err = own.Put(key, fmt.Appendf(nil, `{"path":"/jobs/%d","tunnel":true}`, job))
		case choice == 1 && !entry.Own.Draining:
			r.note("job%d drains", job)
			err = own.PutDraining(key, entry.Value)
		default:
			r.note("job%d leaves", job)
			err = own.Withdraw(key)
		}
		if err != nil {
			r.t.Fatalf("%s: %v", n, err)
		}
	}
}

// jobEntry returns the node's own instance of a service, or the zero entry.
func (n *seedNode) jobEntry(job int) kv.Entry {
	if entry, there := n.Store.View().Get(jobKey(job, n)); there && entry.Own.Owner == kv.OwnerID(n.ID) {
		return entry
	}
	return kv.Entry{}
}

// endJobs withdraws the instances that are left on running nodes.
func (r *seedRun) endJobs() {
	for _, n := range r.running() {
		for job := range seedJobs {
			if n.jobEntry(job).Own != nil {
				r.note("job%d leaves", job)
				if err := ownKeys(r.t, n.Simulated).Withdraw(jobKey(job, n)); err != nil {
					r.t.Fatalf("%s: %v", n, err)
				}
			}
		}
	}
}

// checkJobs checks that all nodes and a new one give the same answer for every service that has run.
func (r *seedRun) checkJobs() {
	r.endJobs()
	fresh := r.add()
	fresh.role = "edge"
	fresh.Joins(r.nodes[0].Token("edge"))
	r.start(fresh)
	r.pause(time.Minute) // routes linger, and answer alike meanwhile
	var answers []string
	if !r.await(recoveryTime, func() bool {
		answers = nil
		for _, n := range r.nodes {
			answer := ""
			for job := range seedJobs {
				answer += fmt.Sprint(" ", n.get(fmt.Sprint("/jobs/", job), "").Code)
			}
			answers = append(answers, answer)
		}
		return len(slices.Compact(slices.Clone(answers))) == 1
	}) {
		r.violated(servicesAgree, "%v answer %q", r.nodes, answers)
	}
}
