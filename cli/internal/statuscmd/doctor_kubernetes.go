package statuscmd

// checkKubernetes gives only advice on what a namespace or the administrator has written, because the node works.
func (e *examination) checkKubernetes() {
	for _, relaxation := range e.status.Relaxations {
		e.add(levelAdvice, "switch the protection on again in Kubernetes, unless you trust all namespaces", "%s", relaxation)
	}
	for _, route := range e.status.Unprotected {
		e.add(levelAdvice, "give the route an ExtensionRef filter with the access rules that it needs, and remove the annotations", "%s", route)
	}
	if n := len(e.status.Closed) + e.status.MoreClosed; n > 0 {
		e.add(levelAdvice, "correct them; agent status has the reasons", "Kubernetes resources with closed routes: %d", n)
	}
}
