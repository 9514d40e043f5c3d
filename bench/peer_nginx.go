//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"grapevine/bench/internal/wire"
)

// nginx runs one worker process for each CPU. Its free version can't check tokens. A build for HTTP/3 is measured only with
// that protocol.
func nginx(program string, http3 bool) peer {
	return peer{
		name: program, product: "nginx", file: program, version: "-v", configure: configureNginx, change: reloadNginx,
		replace: byChange, isFor: func(w work) bool { return !w.onlyOurs && !w.token && w.http3 == http3 },
	}
}

func reloadNginx(_ context.Context, running *process, s setup) error {
	if _, _, err := configureNginx(s); err != nil {
		return err
	}
	return running.cmd.Process.Signal(syscall.SIGHUP)
}

// writeNginx writes a configuration with these directives in the main context and in the block http.
func writeNginx(dir, main, http string) (args []string, config string, err error) {
	if os.Geteuid() == 0 {
		main += "user root root;\n" // workers write files below dir
	}
	config = main + `daemon off;
pid nginx.pid;
error_log error.log error;
worker_rlimit_nofile 20000;
events { worker_connections 19000; }
http {
keepalive_requests 100000000;
keepalive_timeout 300s;
client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
` + http + "}\n"
	return []string{"-e", "error.log", "-p", dir, "-c", "nginx.conf"}, config, replaceFile(filepath.Join(dir, "nginx.conf"), config)
}

func nginxTLS(cert string) string {
	return fmt.Sprintf("ssl_certificate %s; ssl_certificate_key %[1]s;\nssl_protocols TLSv1.3; ssl_conf_command Ciphersuites %s;\n",
		cert, tls.CipherSuiteName(wire.Cipher))
}

func configureNginx(s setup) ([]string, string, error) {
	var b strings.Builder
	b.WriteString(nginxForwarding(s) + nginxTuning(s) + nginxFeatures(s))
	b.WriteString("upstream backend {\n")
	for _, port := range s.upstreams() {
		fmt.Fprintf(&b, "server 127.0.0.1:%d;\n", port)
	}
	b.WriteString("keepalive 4096; keepalive_requests 100000000;\n}\nserver {\n")
	fmt.Fprintf(&b, "listen 127.0.0.1:%d deferred backlog=4096%s;\n", s.plain(), when(s.twoWorkers, " reuseport"))
	if s.https() {
		fmt.Fprintf(&b, "listen 127.0.0.1:%d ssl%s deferred backlog=4096;\n%s", s.port, when(s.http2(), " http2"), nginxTLS(s.cert))
	}
	if s.http3 {
		fmt.Fprintf(&b, "listen 127.0.0.1:%d quic;\n", s.port)
	}
	pass := "proxy_pass http://backend"
	switch s.backend {
	case httpsBackend:
		pass = "proxy_ssl_protocols TLSv1.3; proxy_pass https://backend"
	case h2Backend: // in Debian's version, only the gRPC module uses HTTP/2 towards a backend
		pass = "grpc_set_header X-Forwarded-For $remote_addr; grpc_set_header X-Correlation-ID $request_id; grpc_pass backend"
	}
	if s.file {
		pass = "root " + s.site
	}
	for _, prefix := range s.prefixes {
		fmt.Fprintf(&b, "location %s { %s; }\n", prefix, pass)
	}
	return writeNginx(s.dir, fmt.Sprintf("worker_processes %d;\n", s.workers()), b.String()+"}\n")
}

func nginxForwarding(s setup) string {
	connection := `proxy_set_header Connection "";`
	if s.webSocket() {
		connection = "proxy_set_header Connection upgrade; proxy_set_header Upgrade $http_upgrade; proxy_read_timeout 300s;"
	}
	return connection + `
proxy_http_version 1.1;
proxy_set_header Host $host;
proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
proxy_set_header X-Forwarded-Proto $scheme;
proxy_set_header X-Forwarded-Host $host;
`
}

// nginxTuning returns the settings that the documentation of nginx offers for the speed of a work.
func nginxTuning(s setup) string {
	const buffers = `proxy_buffer_size 64k; proxy_buffers 17 64k; proxy_busy_buffers_size 256k; proxy_max_temp_file_size 0;
output_buffers 2 128k; http2_chunk_size 16k;
`
	return when(s.large(), buffers) +
		when(s.file || s.cache, "open_file_cache max=1000; sendfile on; tcp_nopush on;\n"+nginxTypes) +
		when(s.http3, "quic_gso on;\n") +
		when(s.peer == "nginx-new" && (s.announced || s.kind == oneChange), "keepalive_min_timeout 300ms;\n") + // a reload then closes no connection that is in use
		when(s.upload, "client_max_body_size 0; client_body_buffer_size 256k; proxy_request_buffering off;\n") +
		when(s.events(), "proxy_buffering off;\n")
}

func nginxFeatures(s setup) string {
	const log = `log_format json escape=json '{"time":"$time_iso8601","method":"$request_method","host":"$host","path":"$uri","client":"$remote_addr",'
	'"status":$status,"destination":"$upstream_addr","bytes":$bytes_sent,"seconds":$request_time,"id":"$request_id"}';
access_log access.log json buffer=64k;
proxy_set_header X-Correlation-ID $request_id;
`
	const features = "add_header Access-Control-Allow-Origin " + origin + ` always;
add_header Access-Control-Expose-Headers X-Correlation-ID always;
add_header Vary Origin always;
gzip on; gzip_comp_level 1; gzip_min_length 1024; gzip_types ` + compressedTypes + `; gzip_vary on;
`
	const cache = "proxy_cache_path cache keys_zone=cache:10m; proxy_cache cache;\n"
	limit := fmt.Sprintf("limit_req_zone $binary_remote_addr zone=clients:10m rate=%dr/m;\nlimit_req zone=clients burst=1000 nodelay;\n", highLimit)
	return when(s.logged(), log) + when(!s.logged(), "access_log off;\n") + when(s.limited(), limit) + when(s.features, features) + when(s.cache, cache)
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}
