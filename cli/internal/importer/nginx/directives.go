package nginx

import (
	"strings"
	"unicode/utf8"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer/source"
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
		proxy_ssl_trusted_certificate proxy_ssl_verify real_ip_header root satisfy set_real_ip_from
		grpc_connect_timeout proxy_connect_timeout proxy_http_version proxy_request_buffering`)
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
)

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
	case d.isBlock != needsBlock[d.Name] && d.Name != "server" && (known || needsBlock[d.Name] || d.Name == "server_name" || nginxconf.IsHarmless(d.Name)):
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
