package fieldscmd

import (
	"strings"

	"grapevine/gateway/spec/fieldguide"
)

// furtherExamples has a key on each line, and then values for it.
const furtherExamples = `routes/shop routeId=shop type=proxy path=null,pathRegex=/shop/[a-z]+ {"query":[{"name":"beta","value":"1"}]}
routes/shop clients=10.0.0.0/8 activeFrom=2040-01-01T00:00:00Z activeUntil=2040-01-01T00:00:00Z listeners=http caseInsensitive=true
routes/shop path=/shop,exactPath=true hosts=shop.example.com,serveProbePaths=true pathPolicy.refuse=encodedSlash allowAnonymous=true forwardAuthorization=false
routes/shop {"redirects":[{"pathRegex":"/shop/old/(.*)","to":"/shop/$1"}]} staticFirst.directory=/var/www
routes/shop {"sendFile":{"directories":{"/protected":"/var/www"}}} {"replaceLocation":[{"from":"http://shop.internal/","to":"/shop/"}]}
routes/shop httpsOnly=true inheritAccess=true requireTenant=false keepAliveComments=15s upgrades=tcp bufferRequestBody=10MB askBackend=true hold=10s
routes/shop limits.maxConcurrentPerClient=10,unlimitedClients=10.0.0.0/8 fault.delay=2s,fault.percent=1,fault.until=2040-01-01T00:00:00Z
routes/shop transforms.query.set.source=gateway transforms.cookies.secure=true transforms.request.remove=Cookie
routes/shop transforms.request.fromRequest.X-Real-IP={client} {"auth":{"claims":[{"type":"role","value":"admin"}]}}
clusters/shop-pool destinations.a.address=http://10.0.0.5:80,destinations.a.weight=3
clusters/orders discover.dns.srv=_http._tcp.orders.example.com
clusters/shop allowDegraded=false preferRegion=false versions=on panicPercent=0 slowStart=30s http2=on maxConcurrent=100 maxLongLived=100
clusters/shop adaptiveConcurrency.minLimit=10 finishAbandoned=true refuseLocal=true useDefaults=false
policies/per-client limit=100,window=1m limit=10,window=1s,burst=20 by=caller,quota.limit=10000
maintenance/shop enabled=true,reason=deploy
consumers/partner routes=shop
tenants/acme hosts=acme.example.com
listeners/internal address=http://127.0.0.1:8081
config/access ipDenyList=203.0.113.0/24
config/announce linger=5m
config/auth providers.main.authority=https://id.example.com,providers.main.audience=shop
config/compression minSize=2KiB
config/cors origins=https://app.example.com
config/defaults profile=resilient,retry=on
config/edge permitLimit=600,window=1m
config/errorPages pages.5xx.html=<h1>Sorry</h1>
config/https minVersion=1.3
config/identity reservedHeaders=X-Forwarded-User
config/openapi title=Shop
config/securityHeaders enabled=true
config/tenancy domain=example.com
config/timeouts timeout=1m
config/tracing endpoint=http://127.0.0.1:4318`

// FurtherExamples returns examples for fields that no everyday task sets.
func FurtherExamples() (all []fieldguide.Task) {
	for line := range strings.Lines(furtherExamples) {
		key, values, _ := strings.Cut(line, " ")
		for value := range strings.FieldsSeq(values) {
			all = append(all, fieldguide.Task{Key: key, Value: value})
		}
	}
	return all
}
