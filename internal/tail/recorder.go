// Package tail shows operators what happens to requests, without any setup. A Recorder logs the gateway's own errors,
// keeps the recent failures, and passes live requests to watchers.
package tail

import (
	"log/slog"
	"sync"

	"grapevine/gateway/exchange"
)

// maxCodes limits the error codes that are told apart. The gateway has fewer, but custom steps can invent any number.
const maxCodes = 128

// Recorder observes the finished exchanges of one gateway. It is safe for concurrent use.
type Recorder struct {
	logger *slog.Logger
	wake   chan struct{} // tells Run that there are unwritten records

	// mu guards the fields below. It is never held while a line is written.
	mu        sync.Mutex
	codes     map[string]*failures
	unwritten []*Record
}

// failures is the state of one error code. Each code has its own limits, so that a flood of one can't hide another.
type failures struct {
	logged map[kind]*budget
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

// Finished implements exchange.Hook. A request that succeeds takes no lock and allocates nothing.
func (r *Recorder) Finished(x *exchange.Exchange, err error) {
	if o := outcomeOf(x, err); o.isOwnError() {
		r.addFailure(o.record())
	}
}

func (r *Recorder) addFailure(record *Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	code := record.Code
	if r.codes[code] == nil && len(r.codes) >= maxCodes {
		code = "other"
	}
	f := r.codes[code]
	if f == nil {
		f = &failures{logged: map[kind]*budget{}}
		r.codes[code] = f
	}
	r.log(f, record)
}
