// Package inject delays a share of a route's requests, or lets them fail, so that clients can be tested.
package inject

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/spec"
	"grapevine/internal/base/sleep"
)

// MaxDelayed is the maximum number of requests that are delayed on a node at the same time. Further ones aren't, so that
// a test can't use up the node's memory.
const MaxDelayed = 1000

// Counter counts what happens to the requests of a route.
type Counter func(kind string)

// Kinds for a Counter.
const (
	kindDelay   = "delay"
	kindStatus  = "status"
	kindSkipped = "skipped"
)

// New returns the step for a fault, or the zero Step if fault is nil. delayed counts the waiting requests of all routes.
func New(fault *spec.Injection, delayed *limit.Gate, count Counter, now func() time.Time) exchange.Step {
	if fault == nil {
		return exchange.Step{}
	}
	i := &injector{fault, delayed, count, now}
	return exchange.Step{Name: "fault injection", Request: i.request}
}

type injector struct {
	*spec.Injection
	delayed *limit.Gate
	count   Counter
	now     func() time.Time
}

func (i *injector) request(x *exchange.Exchange) bool {
	switch {
	case !i.now().Before(i.Until.Time):
		return true
	case x.DryRun != nil:
		x.DryRun.Note(Describe(i.Injection))
		if i.Percent < 100 {
			return true
		}
	case rand.Float64()*100 >= i.Percent:
		return true
	case i.Delay > 0 && !i.wait(x):
		return false
	}
	if i.Status == 0 {
		return true
	}
	if x.DryRun == nil {
		i.count(kindStatus)
	}
	x.Fail(exchange.Problem{Status: i.Status, Code: errcode.FaultInjected.Name, Detail: "The gateway has injected this error for a test."})
	return false
}

// wait delays the request. It returns false if the client has left, or the deadline of its gRPC call has passed.
func (i *injector) wait(x *exchange.Exchange) bool {
	if !i.delayed.Enter(MaxDelayed) {
		i.count(kindSkipped)
		return true
	}
	defer i.delayed.Leave()
	i.count(kindDelay)
	delay := time.Duration(i.Delay)
	left, hasDeadline := x.TimeLeft()
	late := hasDeadline && left <= delay
	if late {
		delay = left
	}
	switch {
	case !sleep.For(x.Context(), delay):
		x.Reason = errcode.ClientGone.Name
		return false
	case late:
		x.Fail(exchange.Problem{Status: 504, Code: errcode.FaultInjected.Name, Detail: "The call's deadline has passed during a delay that the gateway has injected for a test."})
		return false
	}
	return true
}

// Describe returns the effect of a fault in words.
func Describe(fault *spec.Injection) string {
	var effects []string
	if fault.Delay > 0 {
		effects = append(effects, "wait "+fault.Delay.String())
	}
	if fault.Status > 0 {
		effects = append(effects, fmt.Sprint("receive ", fault.Status))
	}
	return fmt.Sprintf("%v%% of the requests %s, until %s", fault.Percent, strings.Join(effects, " and "), fault.Until.UTC().Format(time.RFC3339Nano))
}
