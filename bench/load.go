//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"grapevine/bench/internal/wire"
)

// runLoad runs this program's own load client. It calls warm between the warm-up and the measurement. Closing
// stop ends the load early.
func (p *plan) runLoad(ctx context.Context, l wire.Load, warm func() error, stop <-chan struct{}) (row, error) {
	settings, err := json.Marshal(l)
	if err != nil {
		return row{}, err
	}
	cmd := exec.CommandContext(ctx, "taskset", "-c", p.load, p.self, "load", string(settings))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	var said strings.Builder
	cmd.Stderr = &said
	out, err := cmd.StdoutPipe()
	if err != nil {
		return row{}, err
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		return row{}, err
	}
	if err := cmd.Start(); err != nil {
		return row{}, err
	}
	ended := make(chan struct{})
	defer close(ended)
	if stop != nil {
		go func() {
			select {
			case <-stop:
				cmd.Process.Signal(syscall.SIGTERM)
			case <-ended:
			}
		}()
	}
	result, err := listen(out, in, warm)
	err = errors.Join(err, cmd.Wait())
	if err != nil {
		return row{}, fmt.Errorf("load: %w: %s", err, said.String())
	}
	return row{
		Client: "own", Requests: result.Sent + result.Refused, Failed: result.Failed(), Seconds: result.Seconds,
		P99: result.P99, Detail: &result,
	}, nil
}

// listen waits until the load client is warm, calls warm, starts the measurement, and returns its result.
func listen(out io.Reader, in io.WriteCloser, warm func() error) (result wire.Result, err error) {
	defer in.Close() // a waiting load client exits
	said := json.NewDecoder(out)
	var word string
	if err := said.Decode(&word); err != nil {
		return result, err
	}
	if err := warm(); err != nil {
		return result, err
	}
	if _, err := fmt.Fprintln(in); err != nil {
		return result, err
	}
	return result, said.Decode(&result)
}

func (p *plan) runBesidePlain(ctx context.Context, s setup, duration time.Duration, warm func() error) (row, error) {
	stop, err := p.loadInBackground(ctx, work{conns: 64}.load(s.plainPort, time.Hour), func() error { return nil })
	if err != nil {
		return row{}, err
	}
	got, err := p.runLoad(ctx, s.load(s.port, duration), warm, nil)
	_, plainErr := stop()
	return got, errors.Join(err, plainErr)
}

// loadInBackground calls begin and returns when the load is warm. stop ends it, and returns its result.
func (p *plan) loadInBackground(ctx context.Context, l wire.Load, begin func() error) (stop func() (row, error), err error) {
	var got row
	var loadErr error
	warm, stopped, ended := make(chan struct{}), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		got, loadErr = p.runLoad(ctx, l, func() error {
			defer close(warm)
			return begin()
		}, stopped)
	}()
	select {
	case <-warm:
	case <-ended:
		return nil, loadErr
	}
	return func() (row, error) {
		close(stopped)
		<-ended
		return got, loadErr
	}, nil
}
