package acme

import (
	"encoding/json"
	"fmt"
	"time"

	"grapevine/kv"
)

// progressPrefix has the records of hosts that have not failed. Each key below problemsPrefix raises an alarm.
const progressPrefix = "cluster/acme-hosts"

func progressKey(host string) kv.Key { return kv.Key(progressPrefix + "/" + safe(host)) }

// record is the stored state of a host whose certificate is due. All nodes read it, and the next leader continues with
// it. For a host that waits for DNS, At is the time of the first failed check.
type record struct {
	Problem
	State string    `json:"state,omitempty"` // empty: HostFailed
	Next  time.Time `json:"next,omitzero"`   // the attempt after a failed order
	// Left means that a tenant's host has had a certificate, and fails the check while the hosts of other tenants pass it.
	Left bool `json:"left,omitempty"`
	// These fields store the state of the host: the wait after its last failed order, whether it waits for a budget, and whether
	// its domain has been charged for its next certificate. Retry and Paid are set only for the host of a tenant or of an
	// announcement.
	Retry  time.Duration `json:"retry,omitempty"`
	Queued bool          `json:"queued,omitempty"`
	Paid   bool          `json:"paid,omitempty"`
}

func readRecord(view kv.View, host string) (r record, there bool) {
	entry, there := view.Get(problemKey(host))
	if !there {
		entry, there = view.Get(progressKey(host))
	}
	there = there && json.Unmarshal(entry.Value, &r) == nil
	return r, there
}

// ops returns the operations that replace the record of a host. r may be nil.
func (r *record) ops(host string) []kv.Op {
	switch {
	case r == nil:
		return []kv.Op{kv.Delete(problemKey(host)), kv.Delete(progressKey(host))}
	case r.State == "":
		return []kv.Op{putJSON(problemKey(host), r), kv.Delete(progressKey(host))}
	}
	return []kv.Op{kv.Delete(problemKey(host)), putJSON(progressKey(host), r)}
}

func (h *host) newRecord(state, reason string) *record {
	r := &record{Problem: Problem{Host: h.name, Error: fmt.Sprintf("%.4000s", reason), At: h.o.Now().UTC()}, State: state, Queued: h.queued}
	if h.origin.IsForeign() {
		r.Retry = h.retry
	}
	return r
}

// fail records a failed order, and the time until the next one.
func (h *host) fail(failure error, wait time.Duration, more ...kv.Op) {
	h.o.Logger.Error("a certificate can't be obtained", "host", h.name, "err", failure)
	r := h.newRecord("", failure.Error())
	r.Next = r.At.Add(wait)
	h.save(r, more...)
}

// save replaces the host's record, or deletes it if r is nil. An order that is paid for has then not happened or has
// failed, so the domain's budget gets it back: authorities count only the certificates that they issue.
func (h *host) save(r *record, more ...kv.Op) {
	if _, there := readRecord(h.o.Store.View(), h.name); r == nil && !there && !h.paid {
		return
	}
	if h.paid {
		defer h.lockBudgets(ofRequests)()
		domain := h.config.domainBudget(h.name, h.o.Now())
		more, h.paid = append(more, domain.charge(h.o.Store.View(), -1)), false
	}
	h.writeRecord(r, more...)
}

// writeRecord reports whether it has succeeded.
func (h *host) writeRecord(r *record, more ...kv.Op) bool {
	before, _ := readRecord(h.o.Store.View(), h.name)
	ctx, what := h.lasting, "state of "
	if r != nil && r.State == "" { // the next leader must know the pause that the server has asked for
		ctx, what = h.running, "failure for "
	}
	if _, err := h.write(ctx, what+h.name, append(r.ops(h.name), more...)...); err != nil {
		h.o.Logger.Warn("can't record the state of a certificate", "host", h.name, "err", err)
		return false
	}
	if r != nil && r.State != "" && r.State != before.State {
		h.report(HostStatus{State: r.State, Reason: r.Error})
	}
	return true
}

func (h *host) report(s HostStatus) {
	if h.o.OnState != nil && h.origin.IsForeign() {
		s.Host, s.Origin = h.name, h.origin
		h.o.OnState(s)
	}
}
