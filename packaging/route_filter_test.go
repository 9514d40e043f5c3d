//go:build linux

package packaging

import (
	"fmt"
	"net/http"
	"strings"

	"grapevine/internal/testing/testutil"
)

// checkRouteFilter changes and deletes the ConfigMap of a filter, which the controller reads with the chart's role. It needs
// the resources of checkGateway.
func (k installation) checkRouteFilter(transport http.RoundTripper) {
	await := func(status int, text string) {
		k.t.Helper()
		testutil.Eventually(k.t, fmt.Sprint(status, " with ", text), func() bool {
			request, _ := http.NewRequest("HEAD", "https://shop.test/staff", nil) // the URL is valid
			response, err := transport.RoundTrip(request)
			return err == nil && response.StatusCode == status && strings.Contains(k.kubectl("get", "httproute/shop", "-o", "jsonpath={.status}"), text)
		})
	}
	set := func(route string) {
		k.kubectl("patch", "configmap/staff", "-p", fmt.Sprintf(`{"data":{"route":%q}}`, route))
	}
	k.kubectl("create", "configmap", "staff", "--from-literal=route=ipAllowList: [10.0.0.0/8]")
	k.kubectl("patch", "httproute/shop", "--type=json", "-p", `[{"op":"add","path":"/spec/rules/-","value":{
		"matches":[{"path":{"type":"PathPrefix","value":"/staff"}}],
		"filters":[{"type":"ExtensionRef","extensionRef":{"group":"","kind":"ConfigMap","name":"staff"}},{"type":"RequestRedirect","requestRedirect":{}}]}}]`)
	await(http.StatusForbidden, "")
	set("ipAllowList: [192.0.2.0/24, 127.0.0.0/8]")
	await(http.StatusFound, "")
	set("limits: {rate: slow}")
	await(http.StatusInternalServerError, "needs policy:slow")
	k.kubectl("annotate", "--overwrite", "gatewayclass/grapevine", "grapevine.example/allow=policy:slow")
	await(http.StatusInternalServerError, "there is no key gateway/policies/slow")
	set("forwardAuth: {url: 'http://web." + k.namespace + ".svc/check'}")
	await(http.StatusTeapot, "") // the service's refusal
	k.kubectl("delete", "configmap/staff")
	await(http.StatusInternalServerError, "ConfigMap staff: it doesn't exist")
}
