//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// faultSite is the gateways of one proxy, in front of the instances of one situation.
type faultSite struct {
	situation
	proxy              faultProxy
	servers            []*http.Server
	processes          []*process
	backends, gateways []string // addresses
}

// start returns when all gateways serve requests. close must follow, also after an error.
func (s *faultSite) start(ctx context.Context, o options) (err error) {
	if o.dir, err = os.MkdirTemp(o.dir, ""); err != nil {
		return err
	}
	for i := range s.service.instances {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		server := &http.Server{Handler: s.instance(i)}
		go server.Serve(listener)
		s.servers = append(s.servers, server)
		s.backends = append(s.backends, listener.Addr().String())
	}
	if s.proxy.command == "" {
		err = s.startGrapevine(ctx, o)
	} else {
		err = s.startPeers(o)
	}
	if err != nil {
		return err
	}
	for i := range s.gateways {
		first := faultRequest{at: -healthyFor, gateway: i, work: s.service.work}
		if err := await(ctx, "the first answer", func() bool { return s.checkProcesses() != nil || s.send(ctx, first) }); err != nil {
			return err
		}
	}
	return s.checkProcesses()
}

func (s *faultSite) startGrapevine(ctx context.Context, o options) (err error) {
	o.processes = faultGateways
	if s.processes, err = startProcesses(ctx, o); err != nil {
		return err
	}
	if s.gateways, err = proxyAddresses(ctx, s.processes); err != nil {
		return err
	}
	route := `"path":"/work","backends":["http://` + strings.Join(s.backends, `","http://`) + `"]`
	if s.timeout != 0 {
		route += fmt.Sprintf(`,"timeout":%q`, s.timeout)
	}
	if err := s.configSet(ctx, o, "gateway/routes/work", "{"+route+"}"); err != nil {
		return err
	}
	if s.proxy.defaults == "" {
		return nil
	}
	return s.configSet(ctx, o, "gateway/config/defaults", s.proxy.defaults)
}

// configSet repeats the command until the new cluster accepts it.
func (s *faultSite) configSet(ctx context.Context, o options, key, value string) error {
	socket := filepath.Join(o.dirOf(s.processes[0].name), "agent.sock")
	var said []byte
	err := await(ctx, "the write of "+key, func() bool {
		var err error
		said, err = exec.CommandContext(ctx, o.agent, "config", "set", key, value, "--wait", "all", "--addr", "unix://"+socket).CombinedOutput()
		return err == nil
	})
	if err != nil {
		return fmt.Errorf("%w: %s", err, said)
	}
	return nil
}

func (s *faultSite) startPeers(o options) error {
	var servers strings.Builder
	for _, address := range s.backends {
		fmt.Fprintf(&servers, s.proxy.server, address)
	}
	timeout := fmt.Sprint(cmp.Or(s.timeout, defaultTimeout).Seconds())
	for i := range faultGateways {
		address, err := peerAddress()
		if err != nil {
			return err
		}
		host, _, _ := strings.Cut(address, ":")
		name := fmt.Sprint("peer-", i)
		file := filepath.Join(o.dir, name+".conf")
		fill := strings.NewReplacer("FILE", file, "LISTEN", address, "HOST", host, "TIMEOUT", timeout, "SERVERS", servers.String())
		if err := os.WriteFile(file, []byte(fill.Replace(s.proxy.config)), 0o600); err != nil {
			return err
		}
		words := strings.Fields(fill.Replace(s.proxy.command))
		p, err := launch(o, name, words[0], words[1:]...)
		if err != nil {
			return err
		}
		s.processes = append(s.processes, p)
		s.gateways = append(s.gateways, address)
	}
	return nil
}

// peerAddress returns a free port on a random loopback address, so that no process that starts at the same time takes it.
func peerAddress() (string, error) {
	free, err := net.Listen("tcp", fmt.Sprintf("127.1.%d.%d:0", rand.N(256), rand.N(256)))
	if err != nil {
		return "", err
	}
	return free.Addr().String(), free.Close()
}

// checkProcesses returns an error if a gateway has ended, whose lost requests would say nothing about its balancing.
func (s *faultSite) checkProcesses() (err error) {
	for _, p := range s.processes {
		select {
		case <-p.exited:
			log, _ := os.ReadFile(p.log) // only for the message
			err = errors.Join(err, fmt.Errorf("%s has ended with %s: %s", p.name, p.cmd.ProcessState, log))
		default:
		}
	}
	return err
}

// describe adds the site's name to an error, which may be nil.
func (s *faultSite) describe(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %s: %w", s.proxy.name, s.name, err)
}

func (s *faultSite) close() {
	for _, p := range s.processes {
		p.kill()
	}
	for _, server := range s.servers {
		server.Close()
	}
}
