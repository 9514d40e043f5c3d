package fieldguide

const poolNote = "The cluster needs another id than the route. If gateway/clusters/shop has settings, move them there, and delete that key. A maintenance then needs the new id."

// Tasks is the table of everyday tasks. It is immutable.
var Tasks = []Task{
	{
		"forward a path to backends", "routes/shop", "path=/shop/{**rest},backends=[http://10.0.0.5:80,http://10.0.0.6:80]",
		"proxy_pass reverse_proxy upstream servers service target url location grpc h2c setRoute addRoute newRoute createRoute", "",
		"WebSockets and gRPC need no further field.",
	},
	{
		"announce a service", "", "",
		"register registerService selfRegistration serviceDiscovery announce instance",
		"agent announce --route stock --path '/stock/{**rest}' --port 9003 --check-http / -- ./server",
		"Run it on the host of a node. The service gets requests for as long as it runs and passes its check.",
	},
	{
		"put a service into maintenance", "", "",
		"maintenance maintenanceMode switchMaintenance downtime",
		"agent maintenance on shop --reason deploy\nagent maintenance off shop",
		"With --hold 20s, requests wait instead of receiving 503.",
	},
	{
		"join a node", "", "",
		"join joinCluster addNode addHost addGateway retry_join bootstrap highAvailability",
		"agent run --gossip 0.0.0.0:7946\nagent token join\nagent run --gossip 0.0.0.0:7946 --join TOKEN",
		"Run the first two on the first host, which keeps its routes, and the last one on each further host.",
	},
	{
		"drain a backend", "", "",
		"drain drainInstance deregister",
		"agent instances drain stock/INSTANCE",
		"agent instances list has the ids. In a configured cluster, set destinations.NAME.status=draining.",
	},
	{
		"take a host out for a reboot", "", "",
		"reboot cordon uncordon undrain drainNode drainHost evacuate",
		"agent drain\nagent undrain",
		"When the first has succeeded, the host can be switched off. Run the second when it is back.",
	},
	{
		"roll back a change", "", "",
		"rollback undo revert",
		"agent config history\nagent config undo REVISION\nagent config rollback REVISION", "",
	},
	{
		"match a host name", "routes/shop", "hosts=[shop.example.com,*.shop.example.com]",
		"server_name domain hostname vhost virtualHost subdomain wildcard rule", "", "",
	},
	{
		"match only some methods", "routes/shop", "methods=[GET,HEAD]",
		"limit_except verbs allowedMethods readOnly", "", "",
	},
	{
		"match a request header", "routes/shop", `{"headers":[{"name":"X-Beta","value":"1"}]}`,
		"matchHeader HeaderRegexp hdr", "", "",
	},
	{
		"try a route before others", "routes/shop", "order=-1",
		"priority precedence", "", "",
	},
	{
		"remove a prefix from the path", "routes/shop", "pathRemovePrefix=/shop",
		"stripPrefix strip stripPath handle_path removePrefix", "", "",
	},
	{
		"add a prefix to the path", "routes/shop", "pathPrefix=/v2",
		"addPrefix basePath prepend", "", "",
	},
	{
		"rewrite the path", "routes/shop", "rewrite.regex=^/shop/old/,rewrite.to=/shop/new/",
		"replacePath replacePathRegex set-path uri replacement", "", "",
	},
	{
		"set a request header", "routes/shop", "transforms.request.set.X-Env=prod",
		"proxy_set_header header_up requestHeaders customRequestHeaders set-header addRequestHeader", "", "",
	},
	{
		"set a response header", "routes/shop", "transforms.response.set.X-Env=prod",
		"add_header header_down responseHeaders customResponseHeaders addResponseHeader csp Content-Security-Policy Cache-Control", "", "",
	},
	{
		"remove a request or response header", "routes/shop", "transforms.request.remove=X-Debug,transforms.response.remove=X-Powered-By",
		"proxy_hide_header del-header removeHeader hideHeader", "", "",
	},
	{
		"choose the Host that backends receive", "routes/shop", "transforms.request.set.Host=shop.internal",
		"setHost passHostHeader preserveHost hostHeader hostRewrite changeOrigin", "", "By default, backends receive the client's Host.",
	},
	{
		"redirect to another address", "routes/old", "path=/old/{**rest},redirect.to=/shop/{rest},redirect.status=301",
		"redir redirectRegex permanent moved www redirect.url redirect.code", "", "",
	},
	{
		"send a fixed response", "routes/ping", "path=/ping,respond.status=200,respond.body=pong",
		"return directResponse mock robots.txt respond.code", "", "",
	},
	{
		"serve static files", "routes/site", "path=/site/{**file},static.directory=/var/www,static.fallback=index.html",
		"root alias file_server try_files spa dir folder", "",
		"Each node must run with --static-root /var/www. Only a single-page application needs the fallback.",
	},
	{
		"show an error page", "routes/shop", "errorPages.pages.5xx.html=<h1>Sorry</h1>",
		"errors errorfile handle_errors proxy_intercept_errors custom 404 502", "", "",
	},
	{
		"compress responses", "routes/shop", "compression=on",
		"gzip zstd encode compress", "", "",
	},
	{
		"cache responses", "routes/shop", "cache.lifetime=10m",
		"proxy_cache proxy_cache_valid caching ttl cache.maxAge cache.duration expires", "", "",
	},
	{
		"accept cross-origin requests", "routes/shop", "cors.origins=https://app.example.com,cors.methods=[GET,POST,PUT]",
		"allowedOrigins allowOrigins Access-Control-Allow-Origin accessControlAllowOriginList cors.allowMethods cors.allowedMethods", "", "",
	},
	{
		"add security headers", "routes/shop", "securityHeaders=on",
		"X-Frame-Options frameDeny nosniff", "", "",
	},
	{
		"allow only some client addresses", "routes/shop", "ipAllowList=[10.0.0.0/8,127.0.0.1]",
		"allow allowList whitelist ipWhiteList allowedIPs sourceRange remote_ip acl restrict", "", "",
	},
	{
		"block client addresses", "routes/shop", "ipDenyList=203.0.113.0/24",
		"deny denyList blacklist blocklist block ban", "", "",
	},
	{
		"block a path", "routes/closed", "path=/shop/admin/{**rest},caseInsensitive=true,respond.status=403,order=-1",
		"blockPath denyPath forbid", "",
		"It applies to all hosts, unless you add hosts. It needs a lower order than the route that serves the path.",
	},
	{
		"require a password", "routes/shop", "credentials.basic=on",
		"basicAuth auth_basic htpasswd userlist password",
		"printf %s 'replace this password' | agent consumers password ann --route shop", "",
	},
	{
		"require an API key", "routes/shop", "credentials.apiKey.header=X-API-Key",
		"key-auth apiKeyAuth auth.apiKey",
		"agent consumers key partner --route shop", "",
	},
	{
		"require a token", "routes/shop", "requireAuth=true",
		"jwt auth_jwt bearer oidc oauth",
		"agent config set --merge gateway/config/auth providers.main.authority=https://id.example.com,providers.main.audience=shop", "",
	},
	{
		"let another service authenticate requests", "routes/shop", "forwardAuth.url=http://10.0.0.6:80/verify",
		"auth_request externalAuth authelia oauth2-proxy sso forwardAuth.address", "", "",
	},
	{
		"limit the rate of requests of each client", "routes/shop", "limits.rate=per-client",
		"rateLimit limit_req limit_req_zone throttle rps stick-table",
		"agent config set gateway/policies/per-client limit=100,window=1m",
		"For a limit for each API key or user, add by=caller to the policy.",
	},
	{
		"limit concurrent requests", "routes/shop", "limits.maxConcurrent=100,limits.maxConcurrentPerClient=10",
		"limit_conn inFlightReq concurrency", "", "",
	},
	{
		"limit the size of request bodies", "routes/shop", "limits.maxBodyBytes=10MB",
		"client_max_body_size maxBodySize maxBody bodyLimit maxRequestBodyBytes request_body max_size upload", "", "",
	},
	{
		"set the timeout for a response", "routes/shop", "timeout=2m",
		"proxy_read_timeout readTimeout requestTimeout responseTimeout responseHeaderTimeout upstreamTimeout backendTimeout timeout-server", "", "",
	},
	{
		"keep idle WebSockets and streams open", "routes/shop", "idleTimeout=1h",
		"timeout-tunnel stream_timeout sse websocket", "", "",
	},
	{
		"retry failed requests", "routes/shop", "retry.attempts=2,retry.on=[connect,reset,503]",
		"retries maxRetries tries proxy_next_upstream lb_retries redispatch retry.count retry.timeout", "",
		"retry.perTryTimeout limits each attempt, also of requests that can't be retried. For all routes, set retry=on in gateway/config/defaults.",
	},
	{
		"give backends weights", "routes/shop", "backends=null,cluster=shop-pool",
		"weight weighted wrr",
		"agent config set gateway/clusters/shop-pool destinations.a.address=http://10.0.0.5:80,destinations.a.weight=3,destinations.b=http://10.0.0.6:80",
		poolNote,
	},
	{
		"keep a backup server", "routes/shop", "backends=null,cluster=shop-pool",
		"backup backupServer backupBackends failover standby",
		"agent config set gateway/clusters/shop-pool destinations.a=http://10.0.0.5:80,destinations.b.address=http://10.0.0.6:80,destinations.b.status=degraded,panicPercent=0",
		poolNote,
	},
	{
		"send a percentage of the traffic to a new version", "routes/shop", `{"backends":null,"cluster":null,"split":[{"cluster":"shop-stable","weight":90},{"cluster":"shop-next","weight":10}]}`,
		"canary split_clients blue-green trafficSplit",
		"agent config set gateway/clusters/shop-stable destinations.a=http://10.0.0.5:80\nagent config set gateway/clusters/shop-next destinations.a=http://10.0.0.6:80", "",
	},
	{
		"copy requests to another cluster", "routes/shop", "mirror.cluster=shop-next,mirror.percent=10",
		"shadow mirroring",
		"agent config set gateway/clusters/shop-next destinations.a=http://10.0.0.6:80", "",
	},
	{
		"turn a route off", "routes/old", "enabled=false",
		"disable", "", "",
	},
	{
		"choose how the load is balanced", "clusters/shop", "loadBalancing=leastRequest",
		"least_conn leastConnections lb lb_policy balance loadBalancer algorithm strategy round-robin", "", "",
	},
	{
		"choose the backend by the client's address", "clusters/shop", "loadBalancing=hash,hashOn=ip",
		"ip_hash consistentHash balance-source", "", "",
	},
	{
		"keep a client on one backend", "clusters/shop", "affinity.cookie=shop-backend,affinity.ttl=1h",
		"sticky stickySessions stickiness sessionAffinity persistence", "", "Give each cluster a cookie with another name.",
	},
	{
		"check the health of backends", "clusters/shop", "health.active.path=/up,health.active.interval=5s",
		"healthCheck health_uri httpchk check probe", "", "",
	},
	{
		"eject a failing backend", "clusters/shop", "health.passive.consecutiveFailures=3,health.passive.ejectFor=30s",
		"max_fails fail_timeout fail_duration outlierDetection", "", "",
	},
	{
		"add a circuit breaker", "clusters/shop",
		"resilience.circuitBreaker.failureThreshold=0.9,resilience.circuitBreaker.breakDuration=2s",
		"breaker", "", "With profile=resilient in gateway/config/defaults, every cluster has a breaker already.",
	},
	{
		"set the timeout for connecting", "clusters/shop", "resilience.connectTimeout=2s",
		"proxy_connect_timeout dialTimeout timeout-connect", "", "",
	},
	{
		"limit the connections to each backend, and queue the rest", "clusters/shop", "maxConnections=50,queue.timeout=10s",
		"maxconn max_conns_per_host", "", "",
	},
	{
		"name the certificate of HTTPS backends", "clusters/shop", "tls.serverName=shop.internal",
		"proxy_ssl_name proxy_ssl_verify sni insecureSkipVerify tls_insecure_skip_verify self-signed", "",
		"Certificates are always verified. For a private authority or a self-signed one, see agent config fields clusters.tls.",
	},
	{
		"redirect HTTP to HTTPS", "config/https", "redirect=on",
		"redirectScheme forceHttps sslRedirect httpsRedirect", "",
		"It redirects to the port of --https; if clients use another, set redirect.port. For one route, set its httpsOnly, which uses redirect.port or 443.",
	},
	{
		"get certificates from Let's Encrypt", "config/acme", "hosts=routes,email=ops@example.com",
		"letsencrypt certResolver certbot ssl ssl_certificate tlsCertificate https", "",
		"The nodes must run with --https. For a certificate of your own, see agent help certs set.",
	},
	{
		"tell browsers to use only HTTPS", "config/https", "hsts.maxAge=24h",
		"hsts Strict-Transport-Security stsSeconds", "", "",
	},
	{
		"take the client's address from a load balancer", "config/headers", "trustedProxies=10.0.0.0/8",
		"real_ip set_real_ip_from X-Forwarded-For forwardedHeaders trustedIPs trusted_proxies forwardfor", "", "",
	},
	{
		"log each request", "config/logging", "access=on",
		"access_log log logging httplog", "", "",
	},
}
