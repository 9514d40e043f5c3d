//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"grapevine/agent/debugbundle"
)

// profiledSeconds is how long each work is profiled.
const profiledSeconds = 10

// recordProfile writes one CPU profile of the gateway under the loads of all chosen works, for the compiler's option -pgo.
func recordProfile(ctx context.Context, o options, progress io.Writer) error {
	o.peers = oursName
	p, err := newPlan(o, progress)
	if err != nil {
		return err
	}
	defer os.RemoveAll(p.dir)
	if len(p.peers) == 0 {
		return fmt.Errorf("%s doesn't run", o.agent)
	}
	p.results = json.NewEncoder(io.Discard)
	merge := []string{"tool", "pprof", "-proto", "-output", o.profile}
	err = p.eachGroup(ctx, func(ctx context.Context, group []work) error {
		fmt.Fprintln(progress, "profiling", group[0].name)
		profile, err := p.profile(ctx, group[0])
		if err != nil {
			return fmt.Errorf("%s: %w", group[0].name, err)
		}
		file := filepath.Join(p.dir, fmt.Sprint(len(merge), ".pprof"))
		merge = append(merge, file)
		return os.WriteFile(file, profile, 0o600)
	})
	if err != nil {
		return err
	}
	if said, err := exec.CommandContext(ctx, "go", merge...).CombinedOutput(); err != nil {
		return fmt.Errorf("go tool pprof: %w: %s", err, said)
	}
	return nil
}

// profile returns a CPU profile of the gateway under the load of one work.
func (p *plan) profile(ctx context.Context, w work) ([]byte, error) {
	backend, port, err := p.startBackend(ctx, w)
	if err != nil {
		return nil, err
	}
	defer backend.stop()
	r, err := p.start(ctx, p.peers[0], w, port)
	if err != nil {
		return nil, err
	}
	defer r.stop()

	var profile []byte
	ctx, cancel := context.WithCancel(ctx)
	fetched := make(chan error, 1)
	go func() {
		var err error
		profile, err = r.setup.fetch(ctx, "GET", fmt.Sprint(debugbundle.ProfilePath, "profile?seconds=", profiledSeconds), "")
		fetched <- err
	}()
	defer cancel()
	for len(fetched) == 0 {
		if got := p.loadOn(ctx, r, w); got.hasProblem() {
			return nil, errors.New(got.Problem)
		}
	}
	err = <-fetched
	return profile, err
}
