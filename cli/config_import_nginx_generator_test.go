package cli

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// nginxGenerator writes a random configuration of the directives that are converted. Each location has a line of its own.
// The words PORT, SECOND, DIR, a.invalid and b.invalid stand for the listeners, the files and the backends. The word TRACE
// is in each location, and SHOW in each block with add_header, so that nginx can tell which lines a request has passed.
type nginxGenerator struct {
	*rand.Rand
	lines       []string
	moreHeaders bool // nginx has the module for more_set_headers
	realIP      string
}

func (g *nginxGenerator) one(choices ...string) string { return choices[g.IntN(len(choices))] }

// maybe returns one of the choices in one of n cases, and else "".
func (g *nginxGenerator) maybe(n int, choices ...string) string {
	if g.IntN(n) > 0 {
		return ""
	}
	return g.one(choices...) + " "
}

func (g *nginxGenerator) line(parts ...string) { g.lines = append(g.lines, strings.Join(parts, "")) }

func (g *nginxGenerator) config() string {
	g.line("upstream pool { server a.invalid; server b.invalid backup; }")
	g.line("map $http_upgrade $connection_upgrade { default upgrade; '' close; }")
	g.line("proxy_cache_path DIR/cache keys_zone=pages:1m; limit_conn_zone $binary_remote_addr zone=each:1m;")
	g.line("limit_req_zone $binary_remote_addr zone=fast:1m rate=1000r/s; limit_req_zone $server_name zone=site:1m rate=1000r/s;")
	g.line("types { text/html html; text/plain txt; text/css css; } SHOW")
	if g.IntN(3) == 0 {
		g.realIP = g.one("X-Real-IP", "X-Forwarded-For", "CF-Connecting-IP")
		g.line("set_real_ip_from 127.0.0.1; real_ip_recursive on; real_ip_header ", g.realIP, ";")
	}
	names := []string{"a.test", "b.test www.b.test", "*.w.test", "x.w.test", ".b.test"}
	g.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	count := 1 + g.IntN(3)
	explicit := g.IntN(max(1, 2*count-2))
	for i := range count {
		listen := "listen PORT;"
		if i == explicit {
			listen = "listen PORT default_server;"
		}
		if i == count-1 {
			listen += " listen SECOND default_server;"
		}
		g.server(listen, names[i])
	}
	return strings.Join(g.lines, "\n") + "\n"
}

func (g *nginxGenerator) server(listen, name string) {
	g.line("server { ", listen, " server_name ", name, "; root DIR/www; set $machine a.invalid;")
	g.line(g.settings(4), g.requestHeaders(3), g.access(8), g.maybe(5, "error_page 404 502 /error.html;", "error_page 404 /error.html; proxy_intercept_errors on;"))
	g.line(g.maybe(3, `rewrite ^/old/(.*)$ /a/$1 permanent;`, `rewrite ^/old/(\w+)\.txt$ /a/f.txt last;`, `rewrite ^/old/(.*) /s/$1;`, `rewrite ^/old$ https://b.test/new;`,
		`if ($host = www.b.test) { return 301 https://b.test$request_uri; }`, `if ($request_method !~ ^(GET|HEAD|POST)$) { return 405; }`,
		`if ($http_x_a = one) { return 403; }`, `if ($host != a.test) { rewrite ^/old/(.*)$ http://a.test/$1 redirect; }`))
	g.line("location @app { TRACE ", g.requestHeaders(2), g.settings(6), "proxy_pass http://b.invalid; }")
	g.line("location /vault/ { TRACE internal; alias DIR/other/; }")
	g.line("location = /check { TRACE internal; proxy_pass http://b.invalid/auth; proxy_pass_request_body off; ",
		`proxy_set_header Content-Length ""; proxy_set_header X-Original-URI $request_uri; }`)
	g.line("location = /error.html { TRACE allow all; auth_basic off; auth_request off; }")
	paths := []string{
		"/", "/", "/a", "/a/", "/a/b/", "/s/", "/s", "/old/", "/f.txt", "= /", "= /a", "= /a/", "= /a/f.txt", "= /health", "^~ /a/b", "^~ /s/x/",
		`~ \.css$`, `~* \.(TXT|css)$`, `~ ^/a/(.*)$`, `~ ^/s/`, `~ ^/(a|s)/f`, `~ /\.(?!well-known)`,
	}
	used := map[string]bool{}
	for range 1 + g.IntN(6) {
		if path := g.one(paths...); !used[path] {
			used[path] = true
			g.location(path)
		}
	}
	g.line("}")
}

func (g *nginxGenerator) location(written string) {
	path := strings.TrimLeft(written, "=^~* ")
	isRegex, isPrefix := written[0] == '~', written[0] == '/' || written[0] == '^'
	var content string
	switch g.IntN(7) {
	case 0:
		content = g.one("return 200 text;", "return 204;", "return 410;", "return 302 /new;", "return 301 https://$host$request_uri;", "return 302 /new?from=here;",
			"return 307 $scheme://c.test$uri;", "return 302 /in?next=$request_uri;", "return 301 /new$uri/$is_args$args;", "default_type text/html; return 200 <p>;")
		if written == `~ ^/a/(.*)$` {
			content = g.one("return 301 /s/$1;", "return 302 https://c.test/$1/x$is_args$args;")
		}
	case 1, 2:
		content = g.one("", "root DIR/other;", "try_files $uri =404;", "try_files $uri $uri/ =404;", "try_files $uri $uri/ /index.html;", "try_files $uri /index.html;", "index f.txt;",
			"try_files $uri @app;", "try_files $uri $uri/ @app;", "try_files /dev/null @app;", "try_files /a$uri @app;", "error_page 404 = @app;",
			"rewrite ^/a/(.*)$ /s/$1 break;", "if (!-f $request_filename) { proxy_pass http://a.invalid; }")
		if slash := map[bool]string{true: "/"}[strings.HasSuffix(path, "/")]; isPrefix && g.IntN(3) == 0 {
			content = "alias DIR/other/a" + slash + ";"
		} else if written == "/f.txt" && g.IntN(2) == 0 {
			content = "alias DIR/other/a/f.txt;"
		} else if written == `~ ^/a/(.*)$` && g.IntN(2) == 0 {
			content = "alias DIR/other/$1;"
		}
	default:
		content = g.proxy(isRegex, strings.HasSuffix(path, "/"))
	}
	script := g.maybe(4, `rewrite ^/a/(.*)$ /s/$1 last;`, `rewrite ^/(.*)/f\.txt$ /$1/x.css redirect;`, `rewrite ^/s/(\w+) https://c.test/q?w=$1? permanent;`,
		`rewrite ^/a/b/(.*) /new?rest=$1 redirect;`, `if ($request_method = OPTIONS) { add_header X-C preflight; SHOW return 204; }`,
		`if ($http_x_a ~* ^ON) { return 403; }`, `if ($http_x_a != "") { add_header X-C asked; SHOW }`, `if ($http_x_a) { return 302 /new; }`)
	g.line("location ", written, " { TRACE ", script, g.access(4), g.settings(3), content)
	if isPrefix && g.IntN(6) == 0 {
		g.line(`location ~ \.css$ { TRACE expires 1h; `, g.access(3), "}")
	}
	g.line("}")
}

func (g *nginxGenerator) proxy(isRegex, endsWithSlash bool) string {
	pass := g.one("proxy_pass http://a.invalid;", "proxy_pass http://pool;", "proxy_pass http://$machine;", "proxy_pass http://$machine$request_uri;",
		"rewrite ^/a/(.*) /$1 break; proxy_pass http://b.invalid;", `rewrite ^/(\w)/(.*)$ /$2/$1 break; proxy_pass http://b.invalid;`)
	switch {
	case isRegex || g.IntN(2) == 0:
	case endsWithSlash:
		pass = g.one("proxy_pass http://a.invalid/;", "proxy_pass http://pool/v1/;", "rewrite ^/a/b/(.*) /b/$1 break; proxy_pass http://a.invalid/v2/;")
	default:
		pass = "proxy_pass http://b.invalid/v1;"
	}
	return pass + " " + g.requestHeaders(2) + g.maybe(4, "proxy_redirect off;", "proxy_redirect http://b.invalid/ /b/;", "proxy_redirect http:// https://;") +
		g.maybe(4, "proxy_hide_header X-Hidden;", "proxy_pass_header Server;", "client_max_body_size 8;", "proxy_read_timeout 90s;") +
		g.maybe(3, "proxy_request_buffering off;", "proxy_request_buffering on;") + g.maybe(5, "proxy_connect_timeout 30s;", "proxy_connect_timeout 1m;") +
		g.maybe(6, "proxy_cache pages; proxy_cache_valid 1m; proxy_cache_key $host$server_port$request_uri$http_x_a;",
			"proxy_cache pages; proxy_cache_key $host$server_port$request_uri; proxy_no_cache $http_x_key; proxy_cache_bypass $http_x_key;") +
		g.maybe(8, "limit_conn each 10;", "limit_req zone=fast burst=1000 nodelay;", "limit_req zone=fast burst=1000 nodelay; limit_req zone=site burst=1000 nodelay;")
}

func (g *nginxGenerator) requestHeaders(n int) string {
	if g.IntN(n) > 0 {
		return ""
	}
	return g.maybe(2, "proxy_set_header Host $host;", "proxy_set_header Host $http_host;", "proxy_set_header Host fixed.test;", "proxy_set_header Host in.$host;") +
		g.maybe(2, "proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;", "proxy_set_header X-Forwarded-For $remote_addr;", `proxy_set_header X-Forwarded-For "";`) +
		g.maybe(2, "proxy_set_header X-Real-IP $remote_addr; proxy_set_header X-Forwarded-Proto $scheme;", "proxy_set_header X-Forwarded-Host $server_name;") +
		g.maybe(2, `proxy_set_header X-A "";`, `proxy_set_header X-A "{fixed}";`, "proxy_set_header X-B $http_x_a;", "proxy_set_header X-Tenant-Id $http_x_tenant_id;", `proxy_set_header X-B "$request_method $scheme://$host$request_uri";`) +
		g.maybe(3, "proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $connection_upgrade;")
}

func (g *nginxGenerator) settings(n int) string {
	text := g.maybe(n, "add_header X-C one; SHOW", "add_header X-C one always; add_header X-D two; SHOW", "add_header X-Backend added; SHOW",
		"add_header X-C $http_x_a; SHOW", "add_header Cache-Control public; SHOW", "add_header Cache-Control no-store; SHOW") +
		g.maybe(2*n, "expires 1d;", "expires max;", "expires -1;") + g.maybe(2*n, "gzip on;", "gzip on; gzip_types text/plain application/json; gzip_min_length 100;", "gzip off;")
	if more := g.maybe(2*n, `more_set_headers "X-E: more" "X-Backend: replaced";`, "more_clear_headers X-Hidden;"); g.moreHeaders {
		text += more
	}
	return text
}

func (g *nginxGenerator) access(n int) string {
	return g.maybe(n, "deny 127.0.0.9;", "allow 127.0.0.5; deny all;", "allow 127.0.0.0/29; allow 10.0.0.1; deny all;", "allow all;",
		"auth_basic staff; auth_basic_user_file DIR/staff;", "auth_basic admins; auth_basic_user_file DIR/admins;", "auth_basic off;",
		"satisfy any; allow 127.0.0.5; deny all; auth_basic staff; auth_basic_user_file DIR/staff;", "auth_request /check;")
}

// request returns a line for sendTo.
func (g *nginxGenerator) request(id int) string {
	path := g.one("/", "/a", "/a/", "/ab", "/a/f.txt", "/a/x.css", "/a/b", "/a/b/", "/a/b/f.txt", "/a/b/none", "/a/bc", "/a/F.TXT", "/a/x.css/", "/a/a%20b", "/a//f.txt", "/s", "/s/", "/s/f.txt",
		"/s/x/x.css", "/s/none.css", "/sf.txt", "/f.txt", "/none", "/old", "/old/f.txt", "/old/b/", "/vault/f.txt", "/check", "/.git/config", "/.well-known/f.txt", "/health")
	// The number keeps the responses of the cache apart.
	query := g.one("", "", "x=1&y=%2F&", "do=redirect&", "do=send&", "do=fail&") + fmt.Sprint("n=", id)
	from := g.one("127.0.0.1", "127.0.0.1", "127.0.0.5", "127.0.0.9")
	text := fmt.Sprintf("%s http://%s%s?%s | From: %s | Accept: %s", g.one("GET", "GET", "GET", "GET", "GET", "HEAD", "POST", "POST", "OPTIONS", "DELETE"),
		g.one("a.test", "a.test", "b.test", "www.b.test", "x.w.test", "y.w.test", "other.test"), path, query, from, g.one("text/html", "*/*"))
	for _, header := range []string{
		g.maybe(3, "X-A: one", "X-A: only {client} secret:key", "X-A: 0"), g.maybe(2, "Accept-Encoding: gzip"), g.maybe(2, "X-Key: 1"),
		g.maybe(2, "Authorization: Basic YW5uOnB3", "Authorization: Basic Ym9iOnB3"),
	} {
		if header != "" {
			text += " | " + strings.TrimSpace(header)
		}
	}
	if strings.HasPrefix(text, "POST") {
		text += g.one("", " | Transfer-Encoding: chunked")
	}
	if g.realIP != "" && from == "127.0.0.1" {
		text += " | " + g.realIP + ": " + g.one("10.0.0.1", "127.0.0.5", "127.0.0.9")
	}
	return text
}
