//go:build linux

package main

import "time"

// defaultTimeout is Grapevine's. The other proxies get it too, because the timeout decides what a stall costs.
const defaultTimeout = 30 * time.Second

// .ci/peers installs these programs.
const (
	newNginx   = "nginx-new"
	newHAProxy = "haproxy-new"
	newCaddy   = "caddy"
)

// faultProxy is a column of the results.
type faultProxy struct {
	name, color string
	// defaults is Grapevine's value of gateway/config/defaults, or empty.
	defaults string
	// command is empty for Grapevine. In it and in config, FILE is the path of config, LISTEN the proxy's address, HOST that
	// address without its port, TIMEOUT a number of seconds, and SERVERS has the format server for each instance's address.
	command, config, server string
}

var faultProxies = []faultProxy{
	{name: "Grapevine, default", color: "#6a3fa8"},
	{name: "Grapevine, with retries", color: "#cbbde0", defaults: "profile=resilient,retry=on"},
	{name: "nginx, default", color: "#a9d3b0", command: nginxCommand, config: nginxConfig("", ""), server: "server %s;\n"},
	{name: "nginx, tuned", color: "#3f8f52", command: nginxCommand, config: nginxConfig(nginxBalancing, nginxRetries), server: nginxServer},
	{name: "HAProxy, default", color: "#b8b8b8", command: haproxyCommand, config: haproxyConfig + "SERVERS", server: " server %s %[1]s\n"},
	{name: "HAProxy, tuned", color: "#666666", command: haproxyCommand, config: haproxyConfig + haproxyTuning + "SERVERS", server: haproxyServer},
	{name: "Caddy, default", color: "#a9c8e6", command: caddyCommand, config: caddySnippets + defaultCaddy, server: " %s"},
	{name: "Caddy, tuned", color: "#2f6fab", command: caddyCommand, config: caddySnippets + tunedCaddy, server: " %s"},
}

const (
	nginxCommand   = newNginx + " -e stderr -c FILE"
	haproxyCommand = newHAProxy + " -db -f FILE"
	caddyCommand   = "env XDG_DATA_HOME=FILE.data " + newCaddy + " run --adapter caddyfile --config FILE"
)

// With tuning, each instance is also an unchecked backup. Otherwise the peers would refuse all requests once all instances have
// failed some.
const (
	nginxServer   = "server %s;\nserver %[1]s backup max_fails=0;\n"
	haproxyServer = " server %s %[1]s check inter 2s rise 10 observe layer7 error-limit 2 on-error mark-down\n server backup-%[1]s %[1]s backup\n"
)

const (
	nginxBalancing = "least_time header inflight;"
	nginxRetries   = "proxy_next_upstream error timeout http_500 http_503; proxy_next_upstream_tries 3;"
)

// nginxConfig returns a configuration with further directives in the blocks upstream and location.
func nginxConfig(upstream, location string) string {
	return `daemon off;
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
    ` + upstream + `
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
      ` + location + `
    }
  }
}
`
}

const haproxyConfig = `global
 maxconn 1000
 nbthread 1
listen l
 mode http
 bind LISTEN
 timeout client 60s
 timeout connect 2s
 timeout server TIMEOUTs
`

const haproxyTuning = ` balance leastconn
 option redispatch 1
 option httpchk GET /
 option allbackups
 retries 2
 retry-on all-retryable-errors
 http-request disable-l7-retry if METH_POST
`

const caddySnippets = `{
	admin off
	persist_config off
	auto_https off
	log {
		level FATAL
	}
}
(instances) {
	to SERVERS
	transport http {
		response_header_timeout TIMEOUTs
	}
}
`

const defaultCaddy = `http://LISTEN {
	bind HOST
	reverse_proxy {
		import instances
	}
}
`

// Caddy repeats a GET only if it gets no response, so handle_response sends it again after a 500 or 503. handle_errors
// takes the place of the other peers' backups: it gets the requests for which no instance is healthy.
const tunedCaddy = `(checked) {
	import instances
	lb_policy least_conn
	lb_retries 2
	fail_duration 20s
	max_fails 2
	unhealthy_status 500 503
}
(repeating) {
	@failed status 500 503
	handle_response @failed {
		@get method GET
		route {
			reverse_proxy @get {
				import {args[0]}
			}
			copy_response
		}
	}
}
(unchecked) {
	import instances
	lb_policy least_conn
}
http://LISTEN {
	bind HOST
	reverse_proxy {
		import checked
		import repeating checked
	}
	handle_errors 503 {
		reverse_proxy {
			import unchecked
			import repeating unchecked
		}
	}
}
`
