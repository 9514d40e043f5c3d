package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/nginx"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// importedSite converts a configuration of nginx. DIR stands for a directory with the files, and a.invalid for a backend.
func importedSite(t *testing.T, text string, files map[string]string) (result *importer.Result, dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text = strings.NewReplacer("DIR", dir, "a.invalid", importBackend(t, "a")).Replace(text)
	result, err := nginx.Convert([]spec.Input{{Name: "site.conf", Data: []byte(text)}})
	if err != nil {
		t.Fatal(err)
	}
	return result, dir
}

func denials(count int) (text string) {
	for i := range count {
		text += fmt.Sprintf("deny 10.%d.%d.0/24;", i/256, i%256)
	}
	return text
}

const passToA = " proxy_pass http://a.invalid; "

// Each case has requests as for importCase, and texts that the converted file must contain, or after ! must lack.
func TestImportOfNginxSites(t *testing.T) {
	t.Parallel()
	const hash = "$apr1$abcdefgh$5VEbMkemELfbhC5ck.U.z1"
	const ann = " | Authorization: Basic YW5uOnB3"
	for name, c := range map[string]struct {
		site            string
		requests, texts []string
	}{
		"proxies that all listeners trust are in a section that config apply writes": {
			site:  "server { listen 80; server_name a.test; set_real_ip_from 10.0.0.1; real_ip_header X-Forwarded-For; location / {" + passToA + "} }",
			texts: []string{"config:\n  headers:\n    trustedProxies:", "!\nlisteners:", "as with real_ip_recursive on"},
		},
		"a condition on a forwarding header has a notice": {
			site:  `server { listen 80; if ($http_x_forwarded_proto != "https") { return 301 https://$host; } location / {` + passToA + "} }",
			texts: []string{"replaces the client's X-Forwarded-Proto"},
		},
		"no file is sent without the access rules of its location, or if the header is ignored": {
			site: "server { listen 80; location /a/ {" + passToA + "} location /in/ { internal; root DIR; } location /in/x/ { internal; root DIR; deny all; } }" +
				"server { listen 80; server_name b.test; location / { proxy_ignore_headers X-Accel-Redirect;" + passToA + "} location /in/ { internal; root DIR; } }",
			texts: []string{"!sendFile:", "its files are not sent"},
		},
		"a single site keeps its name and its second port": {
			site:     "server { listen 80; listen 7654; server_name shop.test; location / {" + passToA + "} }",
			requests: []string{"GET http://shop.test/health => 200 a /health", "GET http://other.test/a => 404"},
			texts:    []string{"address: http://:7654", "  shop.test:\n", "- http-7654", "the routes are only for these hosts"},
		},
		"a redirect to HTTPS includes the paths of probes": {
			site:     "server { server_name a.test; return 301 https://$host$request_uri; }",
			requests: []string{"GET http://a.test/health => 301 | Location: https://a.test/health"},
		},
		"a site without a name keeps two probes for the gateway": {
			site:     "server { location / {" + passToA + "} }",
			requests: []string{"GET http://any/health => 200 a /health", "GET http://any/health/live => 200 {\"status\":\"alive\"}\n"},
		},
		"usual locations need no expression and no order": {
			site: "server { server_name shop.test; location = /a { return 301 /b; } location /api/ { proxy_pass http://a.invalid/v1/; }" +
				"location ~ ^/assets/ { root DIR; } location /old/ { rewrite ^/old/(.*)$ /new/$1 permanent; } location / {" + passToA + "} }",
			requests: []string{"GET http://shop.test/api/x => 200 a /v1/x", "GET http://shop.test/old/x?y => 301 | Location: /new/x?y"},
			texts:    []string{"!egex", "!order", "shop.test-api:", "exactPath: true", "pathPrefix: /v1"},
		},
		"each file of users is a realm": {
			site: "server { auth_basic site; auth_basic_user_file DIR/all; location / {" + passToA + "}" +
				"location /admin/ { auth_basic admin; auth_basic_user_file DIR/few;" + passToA + "} }",
			requests: []string{"GET http://any/" + ann + " => 200 a /", "GET http://any/admin/" + ann + ` => 401 | WWW-Authenticate: Basic realm="admin", charset="UTF-8"`},
			texts:    []string{"!consumers"},
		},
		"a limit by the server's name is not shared": {
			site: "limit_req_zone $server_name zone=z:1m rate=1r/m; limit_req zone=z;" +
				"server { server_name a.test; location / {" + passToA + "} } server { server_name b.test; location / {" + passToA + "} }",
			requests: []string{"GET http://a.test/ => 200 a /", "GET http://a.test/ => 429", "GET http://b.test/ => 200 a /"},
		},
		"two rate limits apply, also to files": {
			site: "limit_req_zone $binary_remote_addr zone=one:1m rate=1r/m; limit_req_zone $server_name zone=all:1m rate=1r/m;" +
				"server { server_name a.test; root DIR; location / { limit_req zone=one burst=5 nodelay; limit_req zone=all burst=1 nodelay; } }",
			requests: []string{"GET http://a.test/x => 404", "GET http://a.test/x => 404", "GET http://a.test/x => 429"},
		},
		"requests above the limit of one client don't use up the limit of all": {
			site: "limit_req_zone $http_x_a zone=one:1m rate=1r/m; limit_req_zone $binary_remote_addr zone=own:1m rate=9r/s;" +
				"server { location / { limit_req zone=one; limit_req zone=own;" + passToA + "} }",
			texts: []string{"rate: own\n", "secondRate: one\n"},
		},
		"an index has the Cache-Control of its location": {
			site:  "server { root DIR; location / { try_files $uri $uri/ /index.html; } location = /index.html { add_header Cache-Control no-store; } }",
			texts: []string{"pageCacheControl: no-store", "fallbackForAll: true", "!requested by its name", "!all indexes"},
		},
		"a header for an identity has a notice, and is not passed": {
			site:  "server { server_name a.test; location / { proxy_set_header X-Tenant-Id $http_x_tenant_id;" + passToA + "} }",
			texts: []string{"removes the client's X-Tenant-Id", "!passHeaders"},
		},
		"the backend receives the user of a password": {
			site:     "server { auth_basic site; auth_basic_user_file DIR/all; location / { proxy_set_header X-A $remote_user;" + passToA + "} }",
			requests: []string{"GET http://any/" + ann + " => 200 a / | Got-X-A: ann"},
		},
		"an alias of a file that is missing": {
			site:  "server { location /favicon.ico { alias DIR/icon.ico; } location /static { alias DIR/example.com; } }",
			texts: []string{"/icon.ico\n", "file: ", "directory: "},
		},
		"a long list that all sites deny is stored once": {
			site: denials(1100) + "server { server_name a.test; location / {" + passToA + "} location /in/ { allow 192.0.2.1; deny all;" + passToA + "} }" +
				"server { server_name b.test; location / {" + passToA + "} }",
			texts: []string{"config:\n  access:\n    ipDenyList:", "the 1100 ranges that all sites deny"},
		},
		"a long list stays in the routes if a site admits a denied address": {
			site: denials(1100) + "server { server_name a.test; location / {" + passToA + "} } server { server_name b.test; location / {" + passToA + "} }" +
				"server { server_name c.test; allow all; location / {" + passToA + "} }",
			texts: []string{"!  access:", "ipDenyList"},
		},
		"limits that differ have notices": {
			site: "limit_req_zone $http_x_key zone=z:1m rate=1r/m; limit_conn_zone $binary_remote_addr zone=c:1m; limit_conn_zone $server_name zone=s:1m;" +
				"server { server_name a.test; limit_conn c 3; limit_conn s 50; location / { limit_req zone=z;" + passToA + "} location /b/ { limit_req zone=z burst=5 nodelay;" + passToA + "} }",
			texts: []string{"requests without the header X-Key are counted", "counted apart", "maxConcurrentPerClient: 3", "maxConcurrent: 50"},
		},
		"the cache is bypassed by a cookie": {
			site: "proxy_cache_path DIR keys_zone=z:1m inactive=1h; server { location / {" + passToA + "proxy_cache z; proxy_cache_valid 200 10m;" +
				"proxy_cache_use_stale error updating; proxy_no_cache $cookie_jwt; proxy_cache_bypass $cookie_jwt; } }",
			requests: []string{
				"GET http://any/ | Referer: 1 => 200 a / | Got-Referer: 1", "GET http://any/ | Referer: 2 => 200 a / | Got-Referer: 1",
				"GET http://any/ | Cookie: a=1; jwt=2 => 200 a / | Cache-Status:",
			},
			texts: []string{"lifetime: 10m", "staleIfError: 1h", "staleWhileRevalidate: 1h"},
		},
		"without proxy_cache_valid, a response needs a lifetime of its own": {
			site:     "server { location / {" + passToA + "proxy_cache z; proxy_cache_use_stale updating http_404; } }",
			requests: []string{"GET http://any/ | Referer: 1 => 200 a / | Got-Referer: 1", "GET http://any/ | Referer: 2 => 200 a / | Got-Referer: 2"},
			texts:    []string{"lifetime: 0s", "!staleIfError"},
		},
		"the cache is bypassed by Authorization": {
			site:     "server { location / {" + passToA + "proxy_cache z; proxy_no_cache $http_authorization; } }",
			requests: []string{"GET http://any/ | Authorization: a => 200 a / | Cache-Status:"},
		},
		"a key that is not converted turns the cache off": {
			site:  "server { location / {" + passToA + "proxy_cache z; proxy_cache_key $request_uri$remote_user; } }",
			texts: []string{"!  cache:", "the key can't contain $remote_user"},
		},
		"gRPC and TLS become a cluster": {
			site: "upstream api { server 10.0.0.1:443; } server { location / { grpc_pass grpcs://api; grpc_ssl_verify on; grpc_ssl_name api.test;" +
				"grpc_ssl_trusted_certificate DIR/ca.pem; grpc_read_timeout 1h; grpc_set_header X-A b; } }",
			texts: []string{`http2: "on"`, "serverName: api.test", "ca: certs:ca", "BEGIN CERTIFICATE", "!PRIVATE", "timeout: 1h", "X-A: b", "!ipDenyList"},
		},
		"the headers of auth_request reach the backend": {
			site: "server { location = /ask { internal; proxy_pass http://a.invalid/auth; proxy_set_header X-Key $http_x_token; } location @login { return 302 https://login.test/?to=$request_uri; }" +
				"location / { auth_request /ask; auth_request_set $key $upstream_http_got_x_key; proxy_set_header X-Who $key; error_page 401 = @login;" + passToA + "} }",
			requests: []string{"GET http://any/a | X-Token: ann | X-Who: bob => 200 a /a | Got-X-Who: ann", "GET http://any/a | X-Key: 1 => 302 | Location: https://login.test/?to=%2Fa"},
		},
		"each connect timeout has a cluster": {
			site:  "server { proxy_connect_timeout 2s; location / {" + passToA + "} location /b/ { proxy_connect_timeout 7d;" + passToA + "} location /g/ { grpc_connect_timeout 3; grpc_pass a.invalid; } }",
			texts: []string{"connectTimeout: 2s", "connectTimeout: 1h", "connectTimeout: 3s", "!not converted"},
		},
		"a connect timeout keeps the slash of a service": {
			site:  "server { proxy_connect_timeout 2s; location = /ask { internal;  proxy_pass http://a.invalid/auth/; } location / { auth_request /ask; " + passToA + "} }",
			texts: []string{"/auth/", "forwardAuth.timeout"},
		},
		"a connect timeout keeps the query of a service": {
			site:  "server { proxy_connect_timeout 2s; location = /ask { internal;  proxy_pass http://a.invalid/auth?a=b; } location / { auth_request /ask; " + passToA + "} }",
			texts: []string{"/auth?a=b", "!ipDenyList"},
		},
		"a set that limits bandwidth has a notice": {
			site:  "server { location / { set $limit_rate 1k;" + passToA + "} }",
			texts: []string{"bandwidth", "!ipDenyList"},
		},
		"a set beside a header is not lost": {
			site:  "server { set $a 1; location / { if ($ssl_cipher) { set $a 2; add_header X-A b; } proxy_set_header X-B $a;" + passToA + "} }",
			texts: []string{"ipDenyList"},
		},
		"a header that may be set is not the client's": {
			site:  "server { location / { if ($http_x_b) { set $http_x_a 2; } proxy_set_header X-B $http_x_a;" + passToA + "} }",
			texts: []string{"ipDenyList", "original $http_x_a"},
		},
		"a subrequest sets its query": {
			site:  "server { location = /ask { internal; set $args role=admin; proxy_pass http://a.invalid/auth; } location / { auth_request /ask; " + passToA + "} }",
			texts: []string{"ipDenyList"},
		},
		"a subrequest sets the request's variables": {
			site:  "server { set $b 1; location = /ask { internal; set $a 1; proxy_pass http://a.invalid/auth; } location / { auth_request /ask; set $a 2; set $b 2;" + passToA + "} }",
			texts: []string{"sets $a", "sets $b"},
		},
		"bodies are collected by default": {
			site:  "server { location / {" + passToA + "} }",
			texts: []string{"bufferRequestBody: 1MiB"},
		},
		"HTTP/1.0 has no chunks": {
			site:  "server { proxy_request_buffering off; client_max_body_size 256m; location / {" + passToA + "} }",
			texts: []string{"bufferRequestBody: 256MiB"},
		},
		"bodies are streamed": {
			site:  "server { proxy_http_version 1.1; location / { proxy_request_buffering off;" + passToA + "} location /g/ { grpc_pass a.invalid; } }",
			texts: []string{"!bufferRequestBody"},
		},
		"unlimited bodies have a notice": {
			site:  "server { client_max_body_size 0; location / {" + passToA + "} }",
			texts: []string{"!bufferRequestBody:", "Content-Length"},
		},
		"large bodies have a notice": {
			site:  "server { client_max_body_size 257m; location / {" + passToA + "} }",
			texts: []string{"!bufferRequestBody:", "Content-Length"},
		},
		"a variable that only some requests set is not a constant": {
			site:     "server { set $to a.invalid; location / { if ($http_x_a) { set $to other; } proxy_pass http://$to; } location /b/ { proxy_pass http://$to; } }",
			requests: []string{"GET http://any/ => 403", "GET http://any/b/ => 200 a /b/"},
		},
		"servers that trust other proxies can't check addresses": {
			site:     "server { server_name a.test; set_real_ip_from 10.0.0.1; allow 127.0.0.1; deny all; location / {" + passToA + "} } server { server_name b.test; return 204; }",
			requests: []string{"GET http://a.test/ => 403"},
			texts:    []string{"!trustedProxies:"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			pair := certstest.NewAuthority(t, "root").Issue(t, "api.test")
			result, _ := importedSite(t, c.site, map[string]string{"all": "ann:" + hash, "few": "bob:" + hash, "ca.pem": string(pair.CertPEM()) + string(pair.KeyPEM())})
			g, text := loadImported(t, result)
			for _, line := range c.requests {
				checkImportedRequest(t, g, line)
			}
			for _, want := range c.texts {
				if part, lacks := strings.CutPrefix(want, "!"); strings.Contains(text, part) == lacks {
					t.Errorf("%q doesn't hold for:\n%s", want, text)
				}
			}
		})
	}
}

func repeated(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

func TestImportOfLargeNginxSites(t *testing.T) {
	testutil.Slow(t)
	for name, c := range map[string]struct {
		site   string
		routes int
	}{
		"expressions and prefixes": {"root /srv;" + repeated(500, `location ~ ^/r%[1]d/[a-z]+\.php$ {`+passToA+`} location ^~ /s%[1]d/ { root /srv; }`), 1500},
		"exact locations":          {repeated(5000, "location = /old/%[1]d { return 301 /new/%[1]d; }"), 5000},
		"rewrites":                 {repeated(2000, "rewrite ^/old/%[1]d$ /new/%[1]d permanent;"), 2000},
		"forwarding prefixes":      {repeated(2000, "location /app%d/ {"+passToA+"}"), 4000},
	} {
		t.Run(name, func(t *testing.T) {
			result, _ := importedSite(t, "server {"+c.site+"}", nil)
			expressions := 0
			for _, value := range result.Values {
				expressions += bytes.Count(value, []byte("pathRegex"))
			}
			if len(result.Values) < c.routes || len(result.Closed) > 0 || expressions != strings.Count(c.site, " ~ ") {
				t.Errorf("got %d values, %d closed routes and %d expressions", len(result.Values), len(result.Closed), expressions)
			}
		})
	}
}

// The work for these inputs would grow exponentially or quadratically.
func TestImportOfNginxLimitsItsWork(t *testing.T) {
	testutil.Slow(t)
	links := t.TempDir()
	for i := range 10 {
		if err := os.Symlink(".", filepath.Join(links, fmt.Sprint(i))); err != nil {
			t.Fatal(err)
		}
	}
	for site, want := range map[string]string{
		"include " + links + strings.Repeat("/*", 12) + "/x.conf;":                        "limit",
		"set $a aaaaaaaa;" + strings.Repeat("set $a $a$a;", 60):                           "limit",
		"location / { content_by_lua_block { " + strings.Repeat("[[ {} ", 1<<20) + "} }":  "not closed",
		"location / { content_by_lua_block { " + strings.Repeat(`"\" {} `, 1<<19) + "} }": "not closed",
	} {
		_, err := nginx.Convert([]spec.Input{{Name: "site.conf", Data: []byte("server {" + site + "}")}})
		testutil.ErrorContains(t, err, want)
	}
}

func TestImportedConsumersListTheirRoutes(t *testing.T) {
	t.Parallel()
	var users strings.Builder
	for i := range 1001 { // too many for credentials.users
		fmt.Fprintf(&users, "u%d:$apr1$abcdefgh$5VEbMkemELfbhC5ck.U.z1\n", i)
	}
	site := "server { location /p/ { auth_basic site; auth_basic_user_file DIR/users;" + passToA + "} }"
	result, _ := importedSite(t, site, map[string]string{"users": users.String()})
	testutil.Contains(t, string(result.Values["gateway/consumers/u7"]), `"routes":["default-p"]`)
}
