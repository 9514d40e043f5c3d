package announcecmd

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/internal/base/sleep"
	"grapevine/internal/operation/endpoint"
)

// announcedPort is the address of a service with --port.
type announcedPort struct {
	origin atomic.Pointer[string] // the latest result of addressOfPort; nil until the agent has answered
	// checked means that the service has passed its first check there, so that later checks don't go to loopback.
	checked atomic.Bool
}

// announcedOrigin returns the announced address of a service with --port. It returns "" if that is unknown or the same as w.origin.
func (w *Wrapping) announcedOrigin() string {
	if w.announced == nil {
		return ""
	}
	if origin := w.announced.origin.Load(); origin != nil && *origin != w.origin {
		return *origin
	}
	return ""
}

// getFirst is get for a service that has not passed a check yet. It tries the announced address before loopback.
func (w *Wrapping) getFirst(ctx context.Context, path string) error {
	if w.announced != nil && w.announced.origin.Load() == nil {
		asking, cancel := context.WithTimeout(ctx, probeBound)
		_, _ = w.addressOfPort(asking) // the announcement reports a missing agent
		cancel()
	}
	origin := w.announcedOrigin()
	if origin == "" {
		return w.get(ctx, path)
	}
	announcedErr := w.getURL(ctx, origin+path)
	if announcedErr == nil {
		w.announced.checked.Store(true)
		return nil
	}
	err := w.get(ctx, path)
	if isDialError(err) && !isDialError(announcedErr) {
		return announcedErr
	}
	return err
}

// warnIfOnlyOnLoopback waits until the service accepts connections, and warns if it doesn't at the announced address.
func (w *Wrapping) warnIfOnlyOnLoopback(ctx context.Context) {
	port := strconv.Itoa(w.port)
	for w.announced.origin.Load() == nil && sleep.For(ctx, checkEvery) {
	}
	address := strings.TrimPrefix(w.announcedOrigin(), "http://")
	onLoopback := false
	for address != "" && !w.announced.checked.Load() && !accepts(ctx, address) && ctx.Err() == nil {
		if onLoopback {
			w.Config.Logger.Warn("the service listens only on loopback, so the gateways can't reach it: let it listen on a private address of this host, or use --tunnel", "announced", address)
			return
		}
		onLoopback = accepts(ctx, "127.0.0.1:"+port) || accepts(ctx, "[::1]:"+port)
		sleep.For(ctx, checkEvery) // it may be about to open a second listener
	}
}

func accepts(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: probeBound}).DialContext(ctx, "tcp", address)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// addressOfPort returns the URL of the port on the host that the agent advertises.
func (w *Wrapping) addressOfPort(ctx context.Context) (string, error) {
	host, err := w.hostOfAgent(ctx)
	if err != nil {
		return "", err
	}
	origin := "http://" + net.JoinHostPort(host, strconv.Itoa(w.port))
	w.announced.origin.Store(&origin)
	return origin, nil
}

func (w *Wrapping) hostOfAgent(ctx context.Context) (string, error) {
	place, err := command.Locate(w.Config.Agent)
	if err != nil {
		return "", err
	}
	var list api.MemberList
	client := command.NewClient(place, w.timeout)
	defer client.HTTP.CloseIdleConnections()
	client.Token, client.HTTP.Transport.(*http.Transport).TLSClientConfig = w.Config.Token, w.Config.TLS
	if err := client.Fetch(ctx, command.Request{Endpoint: endpoint.ListMembers}, &list); err != nil {
		return "", err
	}
	for _, m := range list.Members {
		if !m.Self {
			continue
		}
		if m.Address == "" {
			return "127.0.0.1", nil // it has no cluster
		}
		host, _, err := net.SplitHostPort(m.Address)
		return host, err
	}
	return "", errors.New("the agent has no address at which other nodes reach it")
}
