//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
)

// caddy gets its changes through its API. Its standard build has no cache, no rate limit and no check of tokens.
func caddy() peer {
	return peer{
		name: "caddy", product: "Caddy", file: "caddy", version: "version", configure: configureCaddy, change: loadCaddy, replace: byChange,
		isFor: func(w work) bool { return !w.onlyOurs && !w.cache && !w.token },
	}
}

func configureCaddy(s setup) ([]string, string, error) {
	config, err := json.Marshal(caddySettings(s))
	if err != nil {
		return nil, "", err
	}
	file := filepath.Join(s.dir, "caddy.json")
	return []string{"run", "--config", file}, string(config), replaceFile(file, string(config))
}

// loadCaddy replaces the configuration of a running Caddy.
func loadCaddy(ctx context.Context, _ *process, s setup) error {
	config, err := json.Marshal(caddySettings(s))
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("http://127.0.0.1:%d/load", s.admin), bytes.NewReader(config))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Close = true // Caddy restarts its API for each configuration
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	said, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("POST /load: status %d: %s", response.StatusCode, said)
	}
	return err
}

func caddySettings(s setup) object {
	var routes []object
	for _, prefix := range s.prefixes {
		routes = append(routes, object{"match": []object{{"path": []string{prefix + "*"}}}, "handle": caddyHandlers(s)})
	}
	newServer := func(port int) object {
		server := object{
			"listen": []string{fmt.Sprint("127.0.0.1:", port)}, "routes": routes,
			"protocols": []string{"h1", "h2"}, "automatic_https": object{"disable": true},
		}
		if s.logged() {
			server["logs"] = object{}
		}
		return server
	}
	servers := object{"plain": newServer(s.plain())}
	if s.https() {
		secure := newServer(s.port)
		secure["tls_connection_policies"] = []object{{"certificate_selection": object{"any_tag": []string{"bench"}}}}
		if s.http3 {
			secure["protocols"] = []string{"h1", "h2", "h3"}
		}
		servers["secure"] = secure
	}
	return object{
		"admin": object{"listen": fmt.Sprint("127.0.0.1:", s.admin), "config": object{"persist": false}},
		"logging": object{"logs": object{
			"default": object{"level": "ERROR", "exclude": []string{"http.log.access"}},
			"access":  object{"include": []string{"http.log.access"}, "writer": object{"output": "file", "filename": "access.log", "roll": false}},
		}},
		"apps": object{
			"http": object{"servers": servers},
			"tls": object{
				"certificates":          object{"load_files": []object{{"certificate": s.cert, "key": s.cert, "tags": []string{"bench"}}}},
				"disable_ocsp_stapling": true,
			},
		},
	}
}

func caddyHandlers(s setup) (handlers []object) {
	if s.file {
		return []object{{"handler": "file_server", "root": s.site}}
	}
	if s.features {
		cors := object{"Access-Control-Allow-Origin": []string{origin}, "Access-Control-Expose-Headers": []string{"X-Correlation-ID"}, "Vary": []string{"Origin"}}
		handlers = []object{{"handler": "headers", "response": object{"add": cors}}, {"handler": "encode", "encodings": object{"gzip": object{}}}}
	}
	transport := object{"protocol": "http", "versions": []string{"1.1"}, "compression": false, "keep_alive": object{"max_idle_conns_per_host": 4096}}
	switch s.backend {
	case httpsBackend:
		transport["tls"] = object{"insecure_skip_verify": true}
	case h2Backend:
		transport["versions"] = []string{"h2c", "2"}
	}
	var upstreams []object
	for _, port := range s.upstreams() {
		upstreams = append(upstreams, object{"dial": fmt.Sprint("127.0.0.1:", port)})
	}
	proxy := object{"handler": "reverse_proxy", "upstreams": upstreams, "transport": transport}
	if s.logged() {
		proxy["headers"] = object{"request": object{"set": object{"X-Correlation-ID": []string{"{http.request.uuid}"}}}}
	}
	if s.announced {
		proxy["health_checks"] = object{"passive": object{"fail_duration": "10s"}}
	}
	return append(handlers, proxy)
}
