package agenttest_test

import (
	"net/http"
	"time"

	counts "grapevine/gateway/limit/usage"
)

// seedBill is what the nodes have served on a route with a quota.
type seedBill struct {
	isOpen bool
	served int64
	// doubtful are those that the manual allows to be missing: their node has had a date in the future.
	doubtful int64
}

func (r *seedRun) openBill() {
	first := r.nodes[0]
	first.MustSet("gateway/policies/billed", `{"by":"all","quota":{"limit":1000000}}`)
	first.MustSet("gateway/routes/billed", `{"path":"/billed","respond":{},"limits":{"rate":"billed"}}`)
	r.bill.isOpen = true
}

// sell sends a request with a quota to the next node. It draws no random number, which would change the faults of all seeds.
func (r *seedRun) sell() {
	running := r.running()
	if !r.bill.isOpen || len(running) == 0 {
		return
	}
	n := running[time.Now().Unix()%int64(len(running))]
	if n.get("/billed", "").Code != http.StatusOK {
		return
	}
	r.bill.served++
	if n.wasInFuture {
		r.bill.doubtful++
	}
}

// checkBill checks that every node bills each request once. Runs begin with a month, so a slow clock shows the previous one.
func (r *seedRun) checkBill() {
	r.bill.isOpen = false
	month := counts.PeriodAt(time.Now(), true)
	r.checkEventually(billIsExact, "has another bill", func(n *seedNode) bool {
		var billed int64
		for _, period := range []counts.Period{month.Previous(), month} {
			for _, a := range n.Gateway.Usage().Quotas.Accounts(period, func(counts.Caller) bool { return true }) {
				billed += a.Used
			}
		}
		if billed > r.bill.served {
			r.violated(billIsExact, "%s bills %d of %d requests", n, billed, r.bill.served)
		}
		return billed == r.bill.served || billedInFuture.If(billed >= r.bill.served-r.bill.doubtful)
	})
}
