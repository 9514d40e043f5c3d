//go:build linux

package packaging

import (
	"strings"

	"grapevine/internal/testing/testutil"
)

const officeGateway = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: office}
spec:
  gatewayClassName: grapevine
  infrastructure: {annotations: {networking.gke.io/load-balancer-type: Internal}}
  listeners: [{name: http, port: 80, protocol: HTTP, hostname: office.test}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: office, annotations: {konghq.com/plugins: key-auth}}
spec: {parentRefs: [{name: office}], rules: [{backendRefs: [{name: web, port: 80}]}]}
`

// checkExposure keeps an internal Gateway off the chart's public address, unless the class or the Service allows it.
func (k installation) checkExposure(voter *container) {
	await := func(status string, served bool) {
		k.t.Helper()
		testutil.Eventually(k.t, status, func() bool {
			got := k.kubectl("get", "gateway/office", "-o", `jsonpath={.status.conditions[?(@.type=="Programmed")].reason}`)
			routes, err := voter.agent(k.t, "routes", "list")
			return err == nil && got == status && strings.Contains(routes, "office.test") == served
		})
	}
	k.Kubectl(officeGateway, "apply", "--namespace", k.namespace, "-f", "-")
	await("AddressNotUsable", false)
	k.kubectl("annotate", "gatewayclass/grapevine", "grapevine.example/accept-shared-address=true")
	await("Programmed", true)
	advice, _ := voter.agent(k.t, "doctor") // its other findings decide the exit code
	testutil.Contains(k.t, advice, "GatewayClass grapevine serves", "HTTPRoute "+k.namespace+"/office", "konghq.com/plugins")
	testutil.Eventually(k.t, "the event", func() bool { return strings.Contains(k.kubectl("get", "events"), "RestrictionIgnored") })
	k.kubectl("annotate", "gatewayclass/grapevine", "grapevine.example/accept-shared-address-")
	await("AddressNotUsable", false)
	k.kubectl("annotate", "service/grapevine", "networking.gke.io/load-balancer-type=Internal")
	await("Programmed", true)
	k.kubectl("delete", "gateway/office", "httproute/office")
	k.kubectl("annotate", "service/grapevine", "networking.gke.io/load-balancer-type-")
}
