//go:build linux

package main

import (
	"context"
	"fmt"
	"net/http"
	"os"

	"grapevine/bench/internal/wire"
)

// startBackend starts the backend of w on the CPU of the load client.
func (p *plan) startBackend(ctx context.Context, w work) (backend *process, port int, err error) {
	dir, err := os.MkdirTemp(p.dir, "backend")
	if err != nil {
		return nil, 0, err
	}
	if port, err = freePort(); err != nil {
		return nil, 0, err
	}
	command := []string{p.self, "backend", fmt.Sprint(port)}
	if w.backend != "" {
		if command, err = p.nginxBackend(w, dir, port); err != nil {
			return nil, 0, err
		}
	}
	if backend, err = start(p.load, dir, command); err != nil {
		return nil, 0, err
	}
	backend.http2 = w.backend == h2Backend
	url := fmt.Sprintf("http%s://127.0.0.1:%d/", when(w.backend == httpsBackend, "s"), port)
	if _, err := backend.awaitStatus(ctx, url, http.StatusOK); err != nil {
		backend.stop()
		return nil, 0, err
	}
	return backend, port, nil
}

func (p *plan) nginxBackend(w work, dir string, port int) (command []string, err error) {
	file, err := lookPath("nginx")
	if err != nil {
		return nil, err
	}
	fields := "add_header Cache-Control private; add_header Vary Origin;"
	if w.cache {
		fields = "add_header Cache-Control max-age=3600;"
	}
	args, _, err := writeNginx(dir, "master_process off;\n", fmt.Sprintf(`access_log off;
server {
listen 127.0.0.1:%d%s backlog=4096;
%sdefault_type application/json;
%s
location / { %sreturn 200 '%s'; }
location /assets/ { root %s; open_file_cache max=1000; sendfile on; tcp_nopush on; %s}
}
`, port, when(w.backend == h2Backend, " http2")+when(w.backend == httpsBackend, " ssl"), nginxTLS(p.cert), fields, when(w.unkept, "keepalive_timeout 0; "), wire.Orders(2<<10),
		p.site(w), nginxTypes))
	return append([]string{file}, args...), err
}
