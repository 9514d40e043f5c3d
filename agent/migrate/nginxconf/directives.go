package nginxconf

import (
	"regexp"
	"slices"
	"strings"
)

var (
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
		"access_log":                             "set access in gateway/config/logging, such as {format: combined}",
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
		"proxy_cookie_path":                      "for the path, see transforms.restorePaths of the route; for attributes, set transforms.cookies, such as {secure: true, sameSite: lax}",
		"proxy_cookie_domain proxy_cookie_flags": "set transforms.cookies of the route, such as {domain: example.com, secure: true}",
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
		"proxy_send_timeout": {"60", "60s", "1m"}, "send_timeout": {"60", "60s", "1m"}, "proxy_force_ranges": {"off"}, "proxy_ignore_client_abort": {"off"},
	}
)

// byName returns an entry for each word of the keys.
func byName(lists map[string]string) map[string]string {
	all := map[string]string{}
	for names, text := range lists {
		for name := range strings.FieldsSeq(names) {
			all[name] = text
		}
	}
	return all
}

// IsHarmless reports whether leaving a directive out can't open access.
func IsHarmless(name string) bool { return tuning.MatchString(name) || advice[name] != "" }

// Advice says how the gateway differs from a harmless directive. It returns "" if clients and backends see no difference.
func Advice(name string, args []string) string {
	if slices.Contains(likeTheGateway[name], strings.Join(args, " ")) {
		return ""
	}
	return advice[name]
}

// IsTuning reports whether a directive only tunes nginx itself, or has no effect without another one.
func IsTuning(name string) bool { return tuning.MatchString(name) }
