//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"

	"grapevine/bench/internal/wire"
)

// haproxy runs as master and worker, with one thread per CPU.
func haproxy(program string, http3 bool) peer {
	return peer{
		name: program, product: "HAProxy", file: program, version: "-v", configure: configureHAProxy, change: changeHAProxy,
		replace: replaceInHAProxy, isFor: func(w work) bool { return !w.onlyOurs && !w.file && (http3 || !w.http3) },
	}
}

func configureHAProxy(s setup) ([]string, string, error) {
	binds := fmt.Sprintf("bind 127.0.0.1:%d defer-accept\n", s.plain())
	if s.https() {
		binds += fmt.Sprintf("bind 127.0.0.1:%d defer-accept ssl crt %s ssl-min-ver TLSv1.3 ciphersuites %s%s\n",
			s.port, s.cert, tls.CipherSuiteName(wire.Cipher), when(s.http2(), " alpn h2"))
	}
	if s.http3 {
		binds += fmt.Sprintf("bind quic4@127.0.0.1:%d ssl crt %s alpn h3\n", s.port, s.cert)
	}
	routes := filepath.Join(s.dir, "routes.map")
	config := fmt.Sprintf(`global
nbthread %d
maxconn 10100
no strict-limits
stats socket %s level admin expose-fd listeners
%sdefaults
mode http
timeout connect 5s
timeout client 300s
timeout server 300s
timeout http-keep-alive 300s
timeout http-request 10s
http-reuse always
option forwardfor
option tcp-smart-connect
frontend front
%shttp-request set-header X-Forwarded-Proto %s
http-request set-header X-Forwarded-Host %%[req.hdr(Host)]
%suse_backend %%[path,map_beg(%s)]
backend backend
%s`, s.workers(), filepath.Join(s.dir, "admin.sock"), haproxyTuning(s), binds, "http"+when(s.https(), "s"), haproxyFeatures(s), routes,
		haproxyBackend(s))
	if s.logged() { // to a file, HAProxy would write each line separately
		config += fmt.Sprintf("ring access\nformat raw\nsize 1048576\ntimeout connect 5s\ntimeout server 300s\nserver syslog %s\n", s.syslog)
	}
	if err := replaceFile(routes, strings.Join(s.prefixes, " backend\n")+" backend\n"); err != nil {
		return nil, "", err
	}
	file := filepath.Join(s.dir, "haproxy.cfg")
	return []string{"-W", "-db", "-f", file}, config, replaceFile(file, config)
}

// haproxyTuning returns the global settings that the documentation of HAProxy offers for the speed of a work.
func haproxyTuning(s setup) string {
	return when(s.http3, "limited-quic\n") + when(s.large(), "tune.bufsize 65536\n") + when(s.upload, "tune.h2.initial-window-size 1048576\n")
}

// haproxySlots is the number of servers for instances. One of them is always free for the next instance.
const haproxySlots = instanceCount + 1

func haproxyBackend(s setup) string {
	const cache = `http-request cache-use responses
http-response cache-store responses
cache responses
total-max-size 64
max-object-size 1048576
max-age 3600
`
	text := "default-server pool-max-conn -1" + when(s.backend == h2Backend, " proto h2") + when(s.backend == httpsBackend, " ssl verify none") +
		when(s.announced, " check observe layer7 on-error mark-down") + "\n"
	for slot, port := range s.upstreams() {
		text += fmt.Sprintf("server s%d 127.0.0.1:%d\n", slot, port)
	}
	if s.announced {
		text += fmt.Sprintf("server s%d 127.0.0.1:%d disabled\nbalance roundrobin\noption redispatch\n", instanceCount, s.upstream)
	}
	return text + when(s.body == "64k", "option splice-response\n") + when(s.cache, cache)
}

func changeHAProxy(ctx context.Context, _ *process, s setup) error {
	return tellHAProxy(ctx, s, fmt.Sprintf("add map %s %s backend", filepath.Join(s.dir, "routes.map"), addedPrefix))
}

func replaceInHAProxy(ctx context.Context, r *running, old, added instance) error {
	const commands = "set server backend/s%d addr 127.0.0.1 port %d; set server backend/s%[1]d state ready; set server backend/s%[3]d state maint"
	return tellHAProxy(ctx, r.setup, fmt.Sprintf(commands, added.number%haproxySlots, added.port, old.number%haproxySlots))
}

// tellHAProxy uses the runtime API, which needs no reload.
func tellHAProxy(ctx context.Context, s setup, commands string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", filepath.Join(s.dir, "admin.sock"))
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = fmt.Fprintln(conn, commands)
	if err == nil {
		_, err = io.Copy(io.Discard, conn)
	}
	return err
}

func haproxyFeatures(s setup) string {
	const log = "log ring@access format raw local0\noption httplog\nhttp-request set-header X-Correlation-ID %[uuid]\n"
	const features = "http-response set-header Access-Control-Allow-Origin " + origin + `
http-response set-header Access-Control-Expose-Headers X-Correlation-ID
http-response add-header Vary Origin
compression algo gzip
compression type ` + compressedTypes + `
`
	limit := fmt.Sprintf(`stick-table type ip size 100k expire 1m store http_req_rate(1m)
http-request track-sc0 src
http-request deny deny_status 429 if { sc_http_req_rate(0) gt %d }
`, highLimit)
	token := fmt.Sprintf(`http-request set-var(txn.token) http_auth_bearer
http-request set-var(txn.now) date
http-request deny unless { var(txn.token),jwt_verify(RS256,%s) -m int 1 }
http-request deny unless { var(txn.token),jwt_payload_query('$.iss') -m str %s }
http-request deny unless { var(txn.token),jwt_payload_query('$.aud') -m str %s }
http-request deny unless { var(txn.token),jwt_payload_query('$.exp','int'),sub(txn.now) -m int gt 0 }
`, s.issuer.keyFile, s.issuer.URL, origin)
	return when(s.logged(), log) + when(s.limited(), limit) + when(s.features, features) + when(s.token, token)
}
