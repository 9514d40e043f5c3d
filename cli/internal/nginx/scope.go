package nginx

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// scope is a block of directives, which inherits settings from the blocks around it.
type scope struct {
	*directive
	parent  *scope
	own     map[string][]*directive // by name; allow and deny together under allow, and the rewrite module under return
	unknown []*directive
}

var (
	// converted contains the directives that are converted in all blocks.
	converted = set(`add_header allow auth_basic auth_basic_user_file auth_request client_max_body_size default_type deny gzip
		gzip_static index limit_req proxy_hide_header proxy_read_timeout proxy_set_header root satisfy`)
	// convertedIn contains the others, by the name of the block. In another block, they count as unknown.
	convertedIn = map[string]map[string]bool{
		"":         set("server upstream limit_req_zone ssl ssl_certificate ssl_certificate_key ssl_verify_client"),
		"server":   set("listen server_name location if return rewrite set try_files ssl ssl_certificate ssl_certificate_key ssl_verify_client"),
		"location": set("location if return rewrite set try_files alias internal limit_except proxy_pass"),
	}
	groups = map[string]string{"deny": "allow", "if": "return", "rewrite": "return", "set": "return", "alias": "root"}

	// tuning matches the directives that only tune nginx itself.
	tuning = regexp.MustCompile(`^(worker_\w+|error_log|log_\w+|sendfile\w*|tcp_no\w+|keepalive\w*|\w+_hash_(max|bucket)_size|server_tokens|types|` +
		`open_(log_)?file_cache\w*|\w+_temp_path|\w+_buffers?(_size)?|proxy_(request_)?buffering|proxy_http_version|proxy_\w*temp_file\w+|aio|directio|` +
		`ssl_(session_\w+|prefer_server_ciphers|dhparam|ecdh_curve|stapling\w*|trusted_certificate)|http2\w*|resolver\w*|reset_timedout_connection|` +
		`gzip_(vary|proxied|comp_level|http_version|disable)|limit_(req|conn)_log_level|limit_conn_zone|lingering_\w+|zone)$`)

	// advice is for the directives that are not converted, but don't restrict access. Each key is a list of names.
	advice = map[string]string{
		"access_log":                                           "set access in gateway/config/logging",
		"error_page proxy_intercept_errors":                    "set errorPages in the route",
		"expires etag":                                         "set static.cacheControl or transforms.response in the route",
		"gzip_types gzip_min_length":                           "set compression in the route",
		"charset charset_types":                                "the charset of files is UTF-8",
		"autoindex":                                            "directories are not listed",
		"map geo split_clients":                                "the gateway has no variables",
		"mirror mirror_request_body":                           "set mirror in the route",
		"ssl_protocols ssl_ciphers":                            "set minVersion in gateway/config/https",
		"ssl_client_certificate":                               "set clientCertificates in gateway/config/https",
		"limit_req_status":                                     "clients above a limit receive 429",
		"set_real_ip_from real_ip_header real_ip_recursive":    "set trustedProxies in gateway/config/headers",
		"proxy_redirect proxy_cookie_path proxy_cookie_domain": "see transforms.restorePaths of the route",
		"proxy_next_upstream proxy_next_upstream_tries proxy_next_upstream_timeout":                                                               "set retry in the route",
		"proxy_connect_timeout proxy_send_timeout send_timeout client_body_timeout client_header_timeout":                                         "see gateway/config/timeouts",
		"proxy_ssl_server_name proxy_ssl_name proxy_ssl_verify proxy_ssl_trusted_certificate":                                                     "set tls in the cluster",
		"proxy_cache proxy_cache_path proxy_cache_valid proxy_cache_key proxy_cache_bypass proxy_no_cache proxy_cache_use_stale proxy_cache_lock": "set cache in the route",
		"absolute_redirect port_in_redirect server_name_in_redirect underscores_in_headers chunked_transfer_encoding proxy_pass_header":           "the gateway has no such setting",
	}
)

func adviceOn(name string) string {
	for names, text := range advice {
		if strings.Contains(" "+names+" ", " "+name+" ") && !strings.Contains(name, " ") {
			return text
		}
	}
	return ""
}

func isHarmless(name string) bool { return tuning.MatchString(name) || adviceOn(name) != "" }

// newScope sorts the directives of a block, and reports those that are not converted.
func (c *converter) newScope(block *directive, parent *scope) *scope {
	s := &scope{directive: block, parent: parent, own: map[string][]*directive{}}
	for _, d := range block.block {
		group := cmp.Or(groups[d.Name], d.Name)
		switch {
		case converted[d.Name], convertedIn[block.Name][d.Name]:
		case tuning.MatchString(d.Name):
		case adviceOn(d.Name) != "":
			if !slices.Equal(d.args, []string{"off"}) {
				c.Omit(d.Node, adviceOn(d.Name))
			}
		default:
			c.Omit(d.Node, cmp.Or(d.missing, "it has no counterpart in this block"))
			if s.unknown = append(s.unknown, d); d.Name != "include" {
				continue
			}
		}
		s.own[group] = append(s.own[group], d)
	}
	return s
}

// all returns the directives of the innermost block that has any of this name. That is how nginx inherits lists.
func (s *scope) all(name string) []*directive {
	for ; s != nil; s = s.parent {
		if found := s.own[name]; found != nil {
			s.Spend(len(found) * directiveWork)
			return found
		}
	}
	return nil
}

// one is like all, for a directive that can occur once in a block. It returns nil if there is none.
func (s *scope) one(name string) *directive { return single(s.all(name)) }

func single(all []*directive) *directive {
	if all == nil {
		return nil
	}
	if len(all) > 1 {
		all[1].Fail("occurs twice in its block; first in line %d", all[0].Line)
	}
	return all[0]
}

// value returns the first argument of an inherited directive.
func (s *scope) value(name, absent string) string {
	if d := s.one(name); d != nil {
		return d.args[0]
	}
	return absent
}

// parameter returns the value of an argument of the form name=value, or "".
func (d *directive) parameter(name string) string {
	for _, arg := range d.args {
		if value, ok := strings.CutPrefix(arg, name+"="); ok {
			return value
		}
	}
	return ""
}

func hasVariable(text string) bool { return strings.Contains(text, "$") }
