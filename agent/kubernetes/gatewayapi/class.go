package gatewayapi

// features are the features whose conformance tests pass. The specification requires alphabetical order.
var features = []string{
	"BackendTLSPolicy",
	"BackendTLSPolicySANValidation",
	"GRPCRoute",
	"GRPCRouteNamedRouteRule",
	"Gateway",
	"GatewayAddressEmpty",
	"GatewayBackendClientCertificate",
	"GatewayFrontendClientCertificateValidation",
	"GatewayHTTPListenerIsolation",
	"GatewayHTTPSListenerDetectMisdirectedRequests",
	"GatewayPort8080",
	"GatewayStaticAddresses",
	"HTTPRoute",
	"HTTPRoute303RedirectStatusCode",
	"HTTPRoute307RedirectStatusCode",
	"HTTPRoute308RedirectStatusCode",
	"HTTPRouteBackendProtocolH2C",
	"HTTPRouteBackendProtocolWebSocket",
	"HTTPRouteBackendRequestHeaderModification",
	"HTTPRouteBackendTimeout",
	"HTTPRouteCORS",
	"HTTPRouteDestinationPortMatching",
	"HTTPRouteHostRewrite",
	"HTTPRouteMethodMatching",
	"HTTPRouteNamedRouteRule",
	"HTTPRouteParentRefPort",
	"HTTPRoutePathRedirect",
	"HTTPRoutePathRewrite",
	"HTTPRoutePortRedirect",
	"HTTPRouteQueryParamMatching",
	"HTTPRouteRequestMirror",
	"HTTPRouteRequestPercentageMirror",
	"HTTPRouteRequestTimeout",
	"HTTPRouteResponseHeaderModification",
	"HTTPRouteSchemeRedirect",
	"ListenerSet",
	"ReferenceGrant",
}

func (t *translation) isOurs(c *gatewayClass) bool {
	return c != nil && c.Spec.ControllerName == t.Controller()
}

func (c *gatewayClass) problem() problem {
	if c.Spec.ParametersRef != nil {
		return problem{"InvalidParameters", "The controller has no parameters: remove parametersRef from the GatewayClass."}
	}
	return problem{}
}

func (t *translation) reportClasses() {
	for _, o := range t.Objects[classes] {
		c := o.(*gatewayClass)
		if !t.isOurs(c) {
			continue
		}
		t.reportRelaxations(c)
		status := classStatus{Conditions: t.conditions(c, c.Status.Conditions, t.classProblem(c).denies(accepted))}
		for _, name := range features {
			status.SupportedFeatures = append(status.SupportedFeatures, reference{Name: name})
		}
		t.setStatus(classes, c, c.Status, status)
	}
}
