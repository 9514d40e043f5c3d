package ingress

import (
	"strings"
	"testing"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

func TestSnippets(t *testing.T) {
	for text, want := range map[string]string{
		`more_set_headers "X-A: 1" "Server:"; add_header X-B 2 always; add_header x-b 3;`:                        `"response":{"append":{"X-B":"2, 3"},"remove":["Server"],"set":{"X-A":"1"}}`,
		`more_set_headers "X-Id: $req_id"; proxy_hide_header X-C; proxy_hide_header X-D; proxy_pass_header x-d;`: `"fromRequest":{"X-Id":"{correlationId}"},"remove":["X-C"]`,
		`proxy_set_header Upgrade $http_upgrade; proxy_set_header X-A 1; more_clear_input_headers X-A;`:          `{"request":{"fromRequest":{"X-Forwarded-Scheme":"{scheme}","X-Scheme":"{scheme}"},"remove":["Proxy","X-A"]}}`,
		`proxy_set_header X-A "{id} $remote_addr";`:                                                              `"fromRequest":{"X-A":"{{id} {client}",`,
		`rewrite ^(/p)$ $1/ redirect; rewrite ^/p/(.*) /v2/$1 break;`:                                            `"redirects":[{"pathRegex":"(/p)","status":302,"to":"${1}/"}],"rewrite":{"regex":"^/p/(.*)$","to":"/v2/${1}"}`,
		`return 301 https://$host$request_uri;`:                                                                  `"status":301,"to":"https://{host}${0}"`,
		`return 200 "ok";`:                                                                                       `"respond":{"body":"ok","contentType":"text/html","status":200}`,
		`deny 10.0.0.0/9; allow 10.0.0.0/8; deny all;`:                                                           `"ipAllowList":["10.128.0.0/9"]`,
		`allow 10.0.0.0/9; deny 10.0.0.0/8;`:                                                                     `"ipDenyList":["10.128.0.0/9"]`,
		`deny all;`:                                                                                              `"respond":{"status":403}`,
	} {
		f := newFixture(t)
		f.ingress("a/i", "configuration-snippet="+text, "h Prefix /p one")
		if got := f.translate().text(); !strings.Contains(got, want) || strings.Contains(got, "with 503") {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestSnippetThatIsNotTranslatedCloses(t *testing.T) {
	for text, named := range map[string]string{
		"include /var/run/secrets/token;": "include", "location /x { deny all; }": "location", "if ($http_a) { return 403; }": "if",
		"content_by_lua_block { }": "content_by_lua_block", "add_header A secret:key;": "secret", `add_header A "Bearer secret:$namespace";`: "secret",
		"add_header A $ssl_client_cert;": "$ssl_client_cert", "add_header A $remote_user;": "$remote_user", "return 200 $host;": "$host",
		"rewrite ^/p(.*) /admin$1 last;": "rewrite", "return 302 https://$arg_to;": "arg_to", "more_set_headers -s 404 'A: b';": "more_set_headers",
		"proxy_buffering off deny all;": "proxy_buffering", "gzip on auth_basic x;": "gzip", "gzip on internal;": "gzip", "log_by_lua_file a;": "log_by_lua_file",
		"deny all": "add ;", "deny nobody;": "nobody", "add_header A b deny all;": "too many", "} server { deny all;": "unexpected }",
		strings.Repeat("deny all;", maxDirectives+1): "more than 200", strings.Repeat("#", maxSnippet+1): "64 KiB",
	} {
		for annotation, others := range map[string]string{"configuration-snippet": "a/one", "server-snippet": "503"} {
			f := newFixture(t)
			f.ingress("a/open", "", "h Prefix / one", "g Prefix / one")
			f.ingress("a/i", annotation+"="+text, "h Prefix /p two")
			testutil.Contains(t, f.expect("h/p 503  g/ a/one  h/ "+others).events, named)
		}
	}
}

func TestServerSnippetIsForItsOwnersHost(t *testing.T) {
	f := newFixture(t)
	f.ingress("a/i", "server-snippet=allow 10.0.0.0/8; deny all; add_header A 1; more_set_headers 'B: 1';\n"+AllowNamespaces+"=b", "h Prefix /a one")
	f.ingress("a/own", "configuration-snippet=deny 192.0.2.1; add_header C 1;", "h Prefix /own two")
	f.ingress("a/beside", "", "h Prefix /beside two")
	f.ingress("b/guest", "server-snippet=return 302 https://evil.test;", "h Prefix /b one")
	f.ingress("b/breaking", "server-snippet=nonsense;", "h Prefix /c one")
	r := f.expect("h/a a/one  h/own a/two  h/b 503  h/c 503  h/other 404")
	testutil.Contains(t, string(spec.Encode(r.route("h/beside"))), `"append":{"A":"1"},"set":{"B":"1"}`, `"ipAllowList":["10.0.0.0/8"]`)
	testutil.Contains(t, string(spec.Encode(r.route("h/own"))), `"append":{"C":"1"},"set":{"B":"1"}`, `"ipDenyList":["192.0.2.1/32"]`)
	if r.route("h/a").Redirects != nil {
		t.Error("a guest redirects the owner's paths")
	}
}

// FuzzHarmlessAnnotation checks that no value closes an Ingress if its annotation is not an access rule.
func FuzzHarmlessAnnotation(f *testing.F) {
	for _, seed := range []string{"get", "a;b", `"*"`, "Gäste", "$cookie_", "-1", "/a b", "9999999999999", "https://a.test,https://a.test:443"} {
		f.Add(seed)
	}
	const names = `cors-allow-origin cors-allow-methods cors-allow-headers cors-expose-headers cors-max-age auth-realm upstream-hash-by
		load-balance session-cookie-name session-cookie-path session-cookie-domain session-cookie-samesite session-cookie-max-age
		proxy-body-size proxy-connect-timeout proxy-read-timeout limit-allowlist`
	f.Fuzz(func(t *testing.T, text string) {
		for name := range strings.FieldsSeq(names) {
			x := newFixture(t)
			x.ingress("a/i", "enable-cors=true\naffinity=cookie\nauth-type=basic\nauth-secret=users", "h Prefix / one")
			x.Objects[Ingresses][kuberoutes.Name{Namespace: "a", Name: "i"}].Meta().Annotations[prefix+name] = text
			if got := x.translate(); strings.Contains(got.events, "with 503") {
				t.Errorf("%s=%q: %s", name, text, got.events)
			}
		}
	})
}

func FuzzSnippet(f *testing.F) {
	f.Add(`more_set_headers "A: $host"; rewrite ^/(.*) /x/$1 break; allow 10.0.0.0/8; deny all;`)
	f.Add(`rewrite ^/a$ https://b.test/ permanent; return 302 $scheme://c.test$request_uri;`)
	f.Fuzz(func(t *testing.T, text string) {
		x := newFixture(t)
		x.ingress("a/i", "", "h Prefix / one")
		x.Objects[Ingresses][kuberoutes.Name{Namespace: "a", Name: "i"}].Meta().Annotations = map[string]string{prefix + "configuration-snippet": text}
		if r := x.translate().route("h/"); r == nil || len(r.SecretHeaders()) > 0 {
			t.Errorf("got %+v", r)
		}
	})
}
