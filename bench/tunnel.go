//go:build linux

package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strconv"

	"grapevine/announce"
	"grapevine/bench/internal/wire"
)

// services are the possible values of work.service. They are the ways in which the gateway reaches one Go service.
var services = []string{"direct", "tunnel"}

// startService starts the Go service for a gateway, and waits until the gateway reaches it in each way.
func (p *plan) startService(ctx context.Context, r *running) error {
	dir := filepath.Join(r.setup.dir, "service")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	service, err := start(p.load, dir, []string{p.self, "service", strconv.Itoa(r.setup.admin)})
	if err != nil {
		return err
	}
	r.cleanups = append(r.cleanups, service.stop)
	for _, name := range services {
		// Until then, the ordinary backend gets these requests. It never responds with 204.
		if _, err := service.awaitStatus(ctx, r.setup.url("/"+name+"/announced"), http.StatusNoContent); err != nil {
			return err
		}
	}
	return nil
}

// runService announces one handler to the agent whose API has this port, both with an address and with a tunnel.
func runService(admin int) error {
	bodies := map[string][]byte{}
	for _, body := range wire.Bodies {
		bodies[body.Name] = make([]byte, body.Size)
	}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, found := bodies[path.Base(r.URL.Path)]
		if !found {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		w.Write(body)
	})
	ctx, agent := context.Background(), fmt.Sprintf("http://127.0.0.1:%d", admin)
	tunnel, err := announce.Start(ctx, announce.Config{Agent: agent, Route: "tunnel", Path: "/tunnel/{**rest}", Tunnel: handler})
	if err != nil {
		return err
	}
	defer tunnel.Close()
	return announce.ListenAndServe(ctx, &http.Server{Addr: "127.0.0.1:0", Handler: handler},
		announce.Config{Agent: agent, Route: "direct", Path: "/direct/{**rest}", Address: "http://127.0.0.1:{port}"})
}
