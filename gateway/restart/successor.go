package restart

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"grapevine/internal/base/notify"
)

// successor is a process that this one has started.
type successor struct {
	process *os.Process
	link    *pair
	// These are closed at its messages, and gone at its end.
	serving, ready, wantsStop, gone chan struct{}

	// These may be read after serving is closed.
	version  string
	servedAt time.Time
	// failure may be read after gone is closed.
	failure string
}

// start runs a program as the successor. obey answers its orders until it has ended, or close is called.
func (p *Process) start(path string, state State, sockets []*os.File, obey func(Orders) Report) (*successor, error) {
	link, theirs, err := openPair()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	files := append([]*os.File{os.Stdin, os.Stdout, os.Stderr, theirs}, sockets...)
	process, err := os.StartProcess(path, p.args, &os.ProcAttr{Env: environment(), Files: files, Sys: asSibling()})
	if err != nil {
		return nil, errors.Join(err, link.Close())
	}
	s := &successor{
		process: process, link: link,
		serving: make(chan struct{}), ready: make(chan struct{}), wantsStop: make(chan struct{}), gone: make(chan struct{}),
	}
	go s.listen(state, obey)
	return s, nil
}

func (s *successor) listen(state State, obey func(Orders) Report) {
	defer close(s.gone)
	ready := sync.OnceFunc(func() { close(s.ready) })
	wantsStop := sync.OnceFunc(func() { close(s.wantsStop) })
	s.link.send(message{State: &state})
	for m, ok := s.link.receive(); ok; m, ok = s.link.receive() {
		isStarting := !notify.IsClosed(s.serving)
		switch {
		case m.Hello != nil && isStarting:
			s.version = m.Hello.Version
		case m.Serving && isStarting:
			s.servedAt = time.Now()
			close(s.serving)
		case m.Failed != "":
			s.failure = m.Failed
		case m.Ready:
			ready()
		case m.Orders != nil:
			if m.Orders.Stop {
				wantsStop()
			}
			s.link.send(message{Report: new(obey(*m.Orders))})
		}
	}
}

// await waits for a step of the successor's start. After an error, the process has ended.
func (s *successor) await(step <-chan struct{}, limit time.Duration) error {
	select {
	case <-step:
		return nil
	case <-time.After(limit):
		s.kill()
		return fmt.Errorf("it was not ready within %s, and was killed", limit.Round(time.Second))
	case <-s.gone:
	}
	s.kill() // in case it has only closed the socket pair
	if s.failure != "" {
		return fmt.Errorf("it has exited: %s", s.failure)
	}
	return errors.New("it has exited before it was ready; the service's log has its output")
}

// kill waits for the end of the process, which releases the data directory.
func (s *successor) kill() {
	_ = s.process.Kill() // it may have ended
	select {
	case <-s.gone:
	case <-time.After(leftoverTimeout):
	}
	s.close()
}

func (s *successor) close() {
	s.link.Close()
	<-s.gone
	_ = s.process.Release() // it never fails on Unix
}
