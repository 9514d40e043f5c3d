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
	"time"
)

// defaultTimeout is Grapevine's. The other proxies get it too, because the timeout decides what a stall costs.
const defaultTimeout = 30 * time.Second

// .ci/peers installs these programs.
const (
	newNginx   = "nginx-new"
	newHAProxy = "haproxy-new"
)

// faultProxy is a column of the results.
type faultProxy struct {
	name, color string
	// defaults is Grapevine's value of gateway/config/defaults, or empty.
	defaults string
	// command is empty for Grapevine. In it and in config, FILE is the path of config, LISTEN the proxy's address, TIMEOUT a
	// number of seconds, and SERVERS has the format server for each instance's address.
	command, config, server string
}

var faultProxies = []faultProxy{
	{name: "Grapevine, default", color: "#6a3fa8"},
	{name: "Grapevine, with retries", color: "#cbbde0", defaults: "profile=resilient,retry=on"},
	{name: "nginx, tuned", color: "#b8b8b8", command: newNginx + " -e stderr -c FILE", config: tunedNginx, server: nginxServer},
	{name: "HAProxy, tuned", color: "#777777", command: newHAProxy + " -db -f FILE", config: tunedHAProxy, server: haproxyServer},
}

// Each instance is also an unchecked backup. Otherwise the peers would refuse all requests once all instances have failed some.
const (
	nginxServer   = "server %s;\nserver %[1]s backup max_fails=0;\n"
	haproxyServer = " server %s %[1]s check inter 2s rise 10 observe layer7 error-limit 2 on-error mark-down\n server backup-%[1]s %[1]s backup\n"
)

const tunedNginx = `daemon off;
master_process off;
user root root; # ignored for other users; the default group may not exist
pid FILE.pid;
error_log stderr crit;
events { worker_connections 1000; }
http {
  access_log off;
  client_body_temp_path FILE.temp;
  proxy_temp_path FILE.temp;
  fastcgi_temp_path FILE.temp;
  scgi_temp_path FILE.temp;
  uwsgi_temp_path FILE.temp;
  upstream u {
    least_time header inflight;
    SERVERS
    keepalive 64;
  }
  server {
    listen LISTEN;
    location / {
      proxy_pass http://u;
      proxy_http_version 1.1;
      proxy_set_header Connection "";
      proxy_read_timeout TIMEOUTs;
      proxy_next_upstream error timeout http_500 http_503;
      proxy_next_upstream_tries 3;
    }
  }
}
`

const tunedHAProxy = `global
 maxconn 1000
 nbthread 1
listen l
 mode http
 bind LISTEN
 timeout client 60s
 timeout connect 2s
 timeout server TIMEOUTs
 balance leastconn
 option redispatch 1
 option httpchk GET /
 option allbackups
 retries 2
 retry-on all-retryable-errors
 http-request disable-l7-retry if METH_POST
SERVERS`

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
	for _, p := range s.processes {
		var status struct{ Listeners map[string]string }
		if err := p.call(ctx, http.MethodGet, "/v1/status", "", &status); err != nil {
			return err
		}
		s.gateways = append(s.gateways, status.Listeners["http"])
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
		name := fmt.Sprint("peer-", i)
		file := filepath.Join(o.dir, name+".conf")
		fill := strings.NewReplacer("FILE", file, "LISTEN", address, "TIMEOUT", timeout, "SERVERS", servers.String())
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
