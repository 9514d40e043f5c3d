// Package tail shows operators what happens to requests, without any setup. A Recorder logs the gateway's own errors,
// keeps the recent failures, and passes live requests to watchers. A Collector reads the Recorders of all nodes.
package tail

import (
	"log/slog"
	"sync"
	"sync/atomic"

	"grapevine/gateway/auth/requirement"
	"grapevine/gateway/exchange"
)

// maxCodes limits the error codes that are told apart. The gateway has fewer, but custom steps can invent any number.
const maxCodes = 128

// Recorder observes the finished exchanges of one gateway. It is safe for concurrent use.
type Recorder struct {
	logger *slog.Logger
	wake   chan struct{} // tells Run that there are unwritten records

	watchers atomic.Pointer[watchers] // nil while nobody watches
	watching sync.Mutex               // is held while watchers is replaced

	// mu guards the fields below. It is never held while a line is written.
	mu        sync.Mutex
	codes     map[string]*failures
	unwritten []*Record
}

// failures is the state of one error code. Each code has its own limits, so that a flood of one can't hide another.
type failures struct {
	logged map[kind]*budget
	recent ring
}

// kind tells the failures with one code apart.
type kind struct {
	status             int
	route, destination string
}

func (r *Record) kind() kind { return kind{r.Status, r.Route, r.Destination} }

// NewRecorder returns a Recorder that writes to logger while Run runs.
func NewRecorder(logger *slog.Logger) *Recorder {
	return &Recorder{logger: logger, wake: make(chan struct{}, 1), codes: map[string]*failures{}}
}

// serverErrors are the statuses of gRPC that correspond to 5xx (google/rpc/code.proto).
var serverErrors = exchange.NewGRPCStatuses([]string{"UNKNOWN", "DEADLINE_EXCEEDED", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS"})

// Finished implements exchange.Hook. While nobody watches, a request that succeeds takes no lock and allocates nothing.
func (r *Recorder) Finished(x *exchange.Exchange, err error) {
	o := outcomeOf(x, err)
	isObserved := x.Table != nil && requirement.Observed(x) != nil
	if isObserved || o.isOwnError() || o.status >= 500 || x.Response.Status == 0 || serverErrors.Has(x.Response.GRPCStatus) {
		r.addFailure(o.record(), o.isOwnError())
	}
	if all := r.watchers.Load(); all != nil {
		for _, w := range *all {
			w.offer(o)
		}
	}
}

func (r *Recorder) addFailure(record *Record, own bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	code := record.Code
	if code == "" && record.Observed != "" {
		code = "observed"
	}
	if r.codes[code] == nil && len(r.codes) >= maxCodes {
		code = "other"
	}
	f := r.codes[code]
	if f == nil {
		f = &failures{logged: map[kind]*budget{}, recent: ring{counts: map[kind]*int{}}}
		r.codes[code] = f
	}
	f.recent.add(record)
	if own {
		r.log(f, record)
	}
}
