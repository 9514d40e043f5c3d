//go:build linux

package main

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"

	"grapevine/bench/wire"
)

// haproxy runs as master and worker, so that it can be reloaded, with one thread per CPU.
func haproxy(program string, http3 bool) peer {
	return peer{
		name: program, product: "HAProxy", file: program, version: "-v", configure: configureHAProxy, change: bySignal(configureHAProxy, syscall.SIGUSR2),
		isFor: func(w work) bool { return !w.onlyOurs && !w.cache && !w.file && (http3 || !w.http3) },
	}
}

func configureHAProxy(s setup) ([]string, string, error) {
	binds := fmt.Sprintf("bind 127.0.0.1:%d\n", s.plain())
	if s.https() {
		binds += fmt.Sprintf("bind 127.0.0.1:%d ssl crt %s ssl-min-ver TLSv1.3 ciphersuites %s%s\n",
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
frontend front
%shttp-request set-header X-Forwarded-Proto %s
http-request set-header X-Forwarded-Host %%[req.hdr(Host)]
%suse_backend %%[path,map_beg(%s)]
backend backend
server one 127.0.0.1:%d pool-max-conn -1%s
`, s.workers(), filepath.Join(s.dir, "admin.sock"), when(s.http3, "limited-quic\n"), binds, "http"+when(s.https(), "s"), haproxyFeatures(s), routes,
		s.upstream, when(s.backend == h2Backend, " proto h2")+when(s.backend == httpsBackend, " ssl verify none"))
	if err := replaceFile(routes, strings.Join(s.prefixes, " backend\n")+" backend\n"); err != nil {
		return nil, "", err
	}
	file := filepath.Join(s.dir, "haproxy.cfg")
	return []string{"-W", "-db", "-f", file}, config, replaceFile(file, config)
}

func haproxyFeatures(s setup) string {
	const log = "log stdout format raw local0\noption httplog\nhttp-request set-header X-Correlation-ID %[uuid]\n"
	const features = "http-response set-header Access-Control-Allow-Origin " + origin + `
http-response set-header Access-Control-Expose-Headers X-Correlation-ID
http-response add-header Vary Origin
compression algo gzip
compression type application/json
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
