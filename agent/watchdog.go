package agent

import (
	"log/slog"

	"grapevine/internal/base/notify"
)

// hungAfter is the number of consecutive calls of respond after which a part counts as hung, if its check is
// still unfinished. It is not a time limit, because a busy machine delays the checks. The same machine also
// delays the calls of respond, so the parts still get enough time.
const hungAfter = 4

// watchdog finds parts of the node that hang, for example in a deadlock.
type watchdog struct {
	parts  []*part
	logger *slog.Logger
}

// part is a part of the node that the watchdog checks.
type part struct {
	name string
	// check blocks until the part responds.
	check func()

	answered chan struct{} // closed when the latest check has returned; nil before the first check
	waits    int           // number of calls of respond that have found the latest check unfinished
}

// respond returns false if a part hangs. It must be called regularly, because each call starts new checks of the
// parts that have responded.
func (w *watchdog) respond() bool {
	fine := true
	for _, p := range w.parts {
		if p.answered == nil || notify.IsClosed(p.answered) {
			if p.waits >= hungAfter {
				w.logger.Warn("a part of the agent responds again", "part", p.name)
			}
			p.ask()
			continue
		}
		if p.waits++; p.waits == hungAfter {
			w.logger.Error("a part of the agent does not respond; the service manager will restart the agent", "part", p.name)
		}
		fine = fine && p.waits < hungAfter
	}
	return fine
}

func (p *part) ask() {
	answered := make(chan struct{})
	p.answered, p.waits = answered, 0
	go func() {
		p.check()
		close(answered)
	}()
}
