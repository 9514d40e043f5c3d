package nginx

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"grapevine/cli/importer/source"
)

var (
	// converted contains the directives that are converted in all blocks.
	converted = set(`add_header allow auth_basic auth_basic_user_file auth_request auth_request_set client_max_body_size default_type deny
		error_page expires grpc_hide_header grpc_intercept_errors grpc_next_upstream grpc_next_upstream_tries grpc_pass_header
		grpc_read_timeout grpc_set_header grpc_ssl_certificate grpc_ssl_name grpc_ssl_trusted_certificate grpc_ssl_verify gzip
		gzip_min_length gzip_static gzip_types index limit_conn limit_conn_dry_run limit_req limit_req_dry_run more_clear_headers
		more_set_headers proxy_cache proxy_cache_bypass proxy_cache_key proxy_cache_use_stale proxy_cache_valid proxy_hide_header
		proxy_intercept_errors proxy_next_upstream proxy_next_upstream_tries proxy_no_cache proxy_pass_header proxy_pass_request_body
		proxy_pass_request_headers proxy_read_timeout proxy_redirect proxy_set_header proxy_ssl_certificate proxy_ssl_name
		proxy_ssl_trusted_certificate proxy_ssl_verify real_ip_header root satisfy set_real_ip_from`)
	// convertedIn contains the others, by the name of the block. In another block, they count as unknown.
	convertedIn = map[string]map[string]bool{
		"":             set("server upstream map geo split_clients limit_req_zone limit_conn_zone proxy_cache_path ssl ssl_certificate ssl_certificate_key ssl_verify_client"),
		"server":       set("listen server_name location if return rewrite set break try_files ssl ssl_certificate ssl_certificate_key ssl_verify_client"),
		"location":     set("location if return rewrite set break try_files alias internal limit_except proxy_pass grpc_pass"),
		"if":           set("return rewrite set break proxy_pass grpc_pass"),
		"limit_except": set("proxy_pass"),
	}
	// groups has the directives that are kept in one list with another one, because their order matters or one replaces the other.
	groups = map[string]string{
		"deny": "allow", "if": "return", "rewrite": "return", "set": "return", "break": "return", "alias": "root", "grpc_pass": "proxy_pass",
		"more_clear_headers": "more_set_headers",
	}

	// tuning matches the directives that only tune nginx itself, or that have no effect without another one.
	tuning = regexp.MustCompile(`^(worker_\w+|error_log|rewrite_log|log_\w+|sendfile\w*|tcp_no\w+|keepalive\w*|\w+_hash_(max|bucket)_size|server_tokens|types|` +
		`open_(log_)?file_cache\w*|\w+_temp_path|\w+_buffers?(_size)?|proxy_(request_)?buffering|proxy_http_version|proxy_\w*temp_file\w+|aio\w*|directio\w*|` +
		`ssl_(session_\w+|prefer_server_ciphers|dhparam|ecdh_curve|stapling\w*|trusted_certificate|early_data|verify_depth)|http[23]\w*|quic_\w+|resolver\w*|` +
		`reset_timedout_connection|gzip_(vary|proxied|comp_level|http_version|disable)|limit_(req|conn)_log_level|lingering_\w+|zone|` +
		`(proxy|grpc)_(socket_keepalive|ssl_(server_name|session_reuse|verify_depth|certificate_key|protocols|ciphers))|ignore_invalid_headers|` +
		`proxy_cache_(lock\w*|revalidate|background_update)|chunked_transfer_encoding|client_body_in_\w+|postpone_output|read_ahead|` +
		`recursive_error_pages|uninitialized_variable_warn|msie_\w+|brotli_\w+|sub_filter_\w+|autoindex_\w+|charset_types|limit_rate_after)$`)

	// advice is for the directives that are not converted, but don't restrict access.
	advice = byName(map[string]string{
		"access_log":                             "set access in gateway/config/logging",
		"etag if_modified_since max_ranges":      "files always have an ETag, and conditions and ranges work as HTTP specifies",
		"charset source_charset":                 "the charset of files is UTF-8, and that of other responses is not changed",
		"autoindex":                              "directories are not listed",
		"brotli gunzip":                          "responses are compressed with zstd or gzip; see compression in the route",
		"mirror mirror_request_body":             "set mirror in the route",
		"ssl_protocols ssl_conf_command":         "set minVersion in gateway/config/https",
		"ssl_ciphers":                            "the gateway offers only strong ciphers",
		"ssl_client_certificate":                 "set clientCertificates in gateway/config/https",
		"limit_req_status limit_conn_status":     "clients above a rate limit receive 429, and those above another limit 503",
		"real_ip_recursive":                      "the client's address is the last one that is not a trusted proxy",
		"proxy_cookie_path":                      "see transforms.restorePaths of the route",
		"proxy_cookie_domain proxy_cookie_flags": "cookies reach the client as the backend sets them",
		"proxy_next_upstream_timeout grpc_next_upstream_timeout":                                                                                 "timeout of the route limits all attempts together",
		"proxy_connect_timeout grpc_connect_timeout proxy_send_timeout grpc_send_timeout send_timeout client_body_timeout client_header_timeout": "see gateway/config/timeouts",
		"proxy_ignore_headers proxy_cache_methods proxy_cache_min_uses slice":                                                                    "the cache stores whole responses to GET, as their Cache-Control allows",
		"sub_filter addition_types add_before_body add_after_body":                                                                               "the gateway doesn't change bodies",
		"limit_rate proxy_limit_rate": "the gateway doesn't limit bandwidth",
		"merge_slashes":               "see pathPolicy.keep of the route",
		"absolute_redirect port_in_redirect server_name_in_redirect":              "redirects to a path have no host",
		"underscores_in_headers proxy_force_ranges proxy_ignore_client_abort mp4": "the gateway has no such setting",
	})
	// likeTheGateway has the arguments with which these directives describe what the gateway does.
	likeTheGateway = map[string][]string{
		"access_log": {"off"}, "autoindex": {"off"}, "brotli": {"off"}, "gunzip": {"off"}, "mirror": {"off"}, "etag": {"on"}, "charset": {"off", "utf-8", "UTF-8"},
		"ssl_protocols": {"TLSv1.2 TLSv1.3", "TLSv1.3 TLSv1.2", "TLSv1.2"}, "limit_req_status": {"429"}, "limit_conn_status": {"503"}, "real_ip_recursive": {"on"},
		"proxy_cookie_path": {"off"}, "proxy_cookie_domain": {"off"}, "proxy_cookie_flags": {"off"}, "proxy_cache_min_uses": {"1"}, "merge_slashes": {"on"},
		"absolute_redirect": {"off"}, "port_in_redirect": {"off"}, "server_name_in_redirect": {"off"}, "underscores_in_headers": {"on"},
		"proxy_force_ranges": {"off"}, "proxy_ignore_client_abort": {"off"},
	}
)

// byName returns an entry for each word of the keys.
func byName(lists map[string]string) map[string]string {
	all := map[string]string{}
	for names, text := range lists {
		for name := range set(names) {
			all[name] = text
		}
	}
	return all
}

func isHarmless(name string) bool { return tuning.MatchString(name) || advice[name] != "" }

// arities has the minimum and maximum number of arguments of the directives whose arguments are read. An exceeded
// maximum usually means that a ; is missing, and that the next directive would be lost. The other directives of converted
// have one argument, and all remaining ones any number.
var arities = map[string][2]int{
	"add_header": {2, 3}, "alias": {1, 1}, "auth_request_set": {2, 2}, "break": {0, 0}, "error_page": {2, 99}, "expires": {1, 2},
	"grpc_next_upstream": {1, 16}, "grpc_pass": {1, 1}, "grpc_set_header": {2, 2}, "gzip_types": {1, 999}, "hash": {1, 2}, "if": {1, 6},
	"include": {1, 1}, "index": {1, 99}, "internal": {0, 0}, "limit_conn": {2, 2}, "limit_conn_zone": {2, 2}, "limit_except": {1, 99},
	"limit_req": {1, 3}, "limit_req_zone": {3, 4}, "listen": {1, 99}, "location": {1, 2}, "map": {2, 2}, "more_clear_headers": {1, 99},
	"more_set_headers": {1, 99}, "proxy_cache_bypass": {1, 99}, "proxy_cache_path": {2, 99}, "proxy_cache_use_stale": {1, 16},
	"proxy_cache_valid": {1, 99}, "proxy_next_upstream": {1, 16}, "proxy_no_cache": {1, 99}, "proxy_pass": {1, 1}, "proxy_redirect": {1, 2},
	"proxy_set_header": {2, 2}, "return": {1, 2}, "rewrite": {2, 3}, "set": {2, 2}, "ssl": {1, 1}, "ssl_certificate": {1, 1},
	"ssl_certificate_key": {1, 1}, "ssl_verify_client": {1, 1}, "try_files": {2, 99}, "upstream": {1, 1},
}

// check reports whether the directive has a form that nginx accepts.
func (d *directive) check() bool {
	arity, known := arities[d.Name]
	if !known && converted[d.Name] {
		arity, known = [2]int{1, 1}, true
	}
	switch i := strings.IndexFunc(d.Name, func(r rune) bool { return r >= utf8.RuneSelf }); {
	case i >= 0:
		d.Fail("the name contains %s: remove it, or replace it with its ASCII form", source.Character(d.Name[i:]))
	case known && len(d.args) < arity[0]:
		d.Fail("has too few arguments: it needs %d", arity[0])
	case known && len(d.args) > arity[1]:
		d.Fail("has too many arguments: is a ; missing?")
	case d.isBlock != needsBlock[d.Name] && d.Name != "server" && (known || needsBlock[d.Name] || d.Name == "server_name" || isHarmless(d.Name)):
		d.Fail("has a block that it can't have, or lacks one: is a ; or { missing?")
	default:
		return true
	}
	return false
}

var needsBlock = set("http events stream mail upstream location if limit_except map geo split_clients types charset_map")

func set(words string) map[string]bool {
	all := map[string]bool{}
	for word := range strings.FieldsSeq(words) {
		all[word] = true
	}
	return all
}
