package restart

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/base/systemd"
)

// DefaultDrain and MaxDrain are for the time in which the old process may finish its exchanges.
const (
	DefaultDrain = 15 * time.Minute
	MaxDrain     = 24 * time.Hour
)

const (
	// busyTimeout is how long a restart waits for a moment in which the node is not busy.
	busyTimeout = 5 * time.Second
	busyPoll    = 10 * time.Millisecond

	useManager = "use systemctl restart"
)

// Kind tells the reasons for an Error apart.
type Kind int

// Only after Failed, the node may have another process.
const (
	Unsupported Kind = iota // only the supervisor can restart the node
	CheckFailed
	Busy
	Failed
)

// Error is why the installed program has not taken over.
type Error struct {
	Kind Kind
	Text string
}

func (e *Error) Error() string { return e.Text }

func failure(kind Kind, format string, args ...any) error {
	return &Error{kind, strings.TrimSpace(fmt.Sprintf(format, args...))}
}

var errStopping = failure(Busy, "the node is stopping")

// Restarted describes a successful restart.
type Restarted struct {
	OldVersion string `json:"oldVersion" doc:"the version of the old process"`
	Version    string `json:"version" doc:"the version of the new process"`
	OldPID     int    `json:"oldPid" doc:"the id of the old process"`
	PID        int    `json:"pid" doc:"the id of the new process"`
	PauseMs    int64  `json:"pauseMs" doc:"how long new connections have waited, in milliseconds"`
}

// Options configure a Restarter.
type Options struct {
	// Process is nil if the program can't be started again, and Manager without a supervisor.
	Process  *Process
	Manager  *systemd.Manager
	InMemory bool
	// Busy returns why a restart would lose something now, or "".
	Busy func() string
	// StopTimeout is how long a stopping node waits for its requests.
	StopTimeout time.Duration
	Logger      *slog.Logger
}

// Restarter takes the requests for a restart of this process.
type Restarter struct {
	o       Options
	running sync.Mutex // held during Restart
	checked chan *Handover
	life    context.Context
	end     context.CancelFunc
}

// New returns a Restarter. The node must receive from Checked until it calls Close.
func New(o Options) *Restarter {
	r := &Restarter{o: o, checked: make(chan *Handover)}
	r.life, r.end = context.WithCancel(context.Background())
	return r
}

// Checked has a restart whose checks have passed. The receiver must run it.
func (r *Restarter) Checked() <-chan *Handover { return r.checked }

// Close refuses the restarts that have not begun.
func (r *Restarter) Close() { r.end() }

// Restart returns when a successor is ready. ctx can only cancel the checks.
func (r *Restarter) Restart(ctx context.Context, drain time.Duration) (Restarted, error) {
	if why := r.unsupported(runtime.GOOS, endsContainer(os.Getpid(), os.Getppid(), "/proc/1/environ")); why != "" {
		return Restarted{}, failure(Unsupported, "%s", why)
	}
	if !r.running.TryLock() {
		return Restarted{}, failure(Busy, "another restart is in progress")
	}
	defer r.running.Unlock()
	h := &Handover{o: r.o, drain: drain, outcome: make(chan outcome, 1)}
	if err := r.begin(ctx, h); err != nil {
		h.answer(Restarted{}, err)
	}
	o := <-h.outcome
	if o.err != nil {
		r.o.Logger.Warn("the installed program has not taken over", "err", o.err)
	}
	return o.done, o.err
}

func (r *Restarter) unsupported(system string, endsContainer bool) string {
	const otherwise = "restart it with its supervisor, one node at a time, behind a load balancer"
	switch {
	case endsContainer:
		return "the agent is process 1 or runs below a container's init, so its exit would end the container; replace the containers one at a time, behind a load balancer"
	case system != "linux":
		return "a node can hand over to a new process only on Linux; " + otherwise
	case !r.o.Manager.Listens():
		return "NOTIFY_SOCKET is not set, so no supervisor would follow the new process; run the agent in a systemd unit with Type=notify, or " + otherwise
	case r.o.Process == nil:
		return "the node is part of another program; " + otherwise
	case r.o.InMemory:
		return "the node has no data directory, so a new process would start without its keys; " + useManager
	}
	return ""
}

func (r *Restarter) begin(ctx context.Context, h *Handover) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.life, cancel)()
	began := time.Now()
	err := r.o.Process.check(ctx)
	h.checkTook = time.Since(began)
	if err == nil {
		err = r.o.awaitCalm(ctx)
	}
	if err == nil {
		r.o.Process.Predecessor.Stop(ctx) // a successor knows only one old process
		err = r.o.awaitCalm(ctx)
	}
	if ctx.Err() != nil {
		return errStopping // or else nobody waits for the error
	}
	if err != nil {
		return err
	}
	select {
	case r.checked <- h:
		return nil
	case <-ctx.Done():
		return errStopping
	}
}

// awaitCalm returns an error if the node is busy for all of busyTimeout.
func (o Options) awaitCalm(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, busyTimeout)
	defer cancel()
	for why := o.Busy(); why != ""; why = o.Busy() {
		if !sleep.For(ctx, busyPoll) {
			return failure(Busy, "the node was not restarted, because %s", why)
		}
	}
	return nil
}
