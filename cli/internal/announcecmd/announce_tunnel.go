package announcecmd

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"

	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/gateway/tunnel/localproxy"
	"grapevine/internal/base/reach"
	"grapevine/internal/base/sleep"
)

// This file implements --tunnel. With a tunnel, gateways don't connect to the service. Their requests arrive through connections that
// this process has opened to the agent, and a local proxy passes them on to the service.

// tunnel reads the flags for tunnels. It must be called before the method address.
func (f *announceFlags) tunnel(w *Wrapping) {
	w.tunnel = w.tunnel || f.Bool("tunnel")
	if f.given("fallback-addr") {
		w.Config.Fallbacks = strings.Split(f.String("fallback-addr"), ",")
	}
	if !w.tunnel && w.Config.Fallbacks != nil {
		f.problem("--fallback-addr: needs --tunnel")
	}
	for _, address := range w.Config.Fallbacks {
		if address == "" {
			f.problem("--fallback-addr %q: contains an empty address", f.String("fallback-addr"))
		} else if _, err := reach.Locate("--fallback-addr", address); err != nil {
			f.problem("%v", err)
		}
	}
}

// choosePort chooses a free port for the command, which gets it in the environment variable PORT.
func (f *announceFlags) choosePort(w *Wrapping) {
	if len(w.command) == 0 {
		f.problem("--port or --address is missing: without a command, --tunnel needs the address of a running service")
		return
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		f.problem("no free port was found for the command; use --port: %v", err)
		return
	}
	defer l.Close()
	w.port = l.Addr().(*net.TCPAddr).Port
	w.env = []string{"PORT=" + strconv.Itoa(w.port)}
}

// useTunnel replaces the address in the announcement with a tunnel that leads to this address.
func (w *Wrapping) useTunnel() error {
	if w.port > 0 {
		w.Config.Address = fmt.Sprintf("http://127.0.0.1:%d", w.port)
	}
	if err := w.local.UnmarshalText([]byte(w.Config.Address)); err != nil {
		return command.UsageError("announce: address %q: %v", w.Config.Address, err)
	}
	if _, ok := w.local.Socket(); ok {
		return command.UsageError("announce: address %q: --tunnel needs a service with a port; without --tunnel, an agent on this host can use the socket", w.Config.Address)
	}
	w.Config.Address, w.Config.Tunnel = "", localproxy.New(w.local.URL(), w.Config.Route, w.Config.Logger)
	return nil
}

// awaitPort waits until the service behind a tunnel accepts connections. Gateways can't see that the service refuses a connection, so
// they would not try another instance. If only a port is given, awaitPort tries 127.0.0.1 and ::1, and points the tunnel at the
// address that has accepted.
func (w *Wrapping) awaitPort(ctx context.Context) error {
	origin := w.local.URL()
	addresses := []string{net.JoinHostPort(origin.Hostname(), cmp.Or(origin.Port(), origin.Scheme))}
	if w.port > 0 {
		addresses = append(addresses, fmt.Sprintf("[::1]:%d", w.port))
	}
	remind := w.reminder(addresses[0])
	for {
		for i, address := range addresses {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err != nil {
				remind(err)
				continue
			}
			if i > 0 {
				w.origin = "http://" + address
				w.local = spec.Address(w.origin)
				w.Config.Tunnel = localproxy.New(w.local.URL(), w.Config.Route, w.Config.Logger)
			}
			return conn.Close()
		}
		if !sleep.For(ctx, probeEvery) {
			return fmt.Errorf("--tunnel: nothing listens on %s after %s: give the service's port with --port, or omit it and let the command listen on $PORT; %s",
				strings.Join(addresses, " or "), w.waitTimeout, slowStartHint)
		}
	}
}
