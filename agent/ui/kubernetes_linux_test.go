package ui_test

import (
	"testing"

	"grapevine/internal/testing/kubetest"
	"grapevine/internal/testing/npm"
)

// The Ingress redirects, because the API server accepts no backend on loopback.
const movedIngress = `
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: grapevine}
spec: {controller: grapevine.example/gateway}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: moved, annotations: {nginx.ingress.kubernetes.io/permanent-redirect: "https://example.com/"}}
spec:
  ingressClassName: grapevine
  rules:
    - http: {paths: [{path: /moved, pathType: Exact, backend: {service: {name: web, port: {number: 80}}}}]}
`

func TestRoutesFromKubernetes(t *testing.T) {
	npm.Chromium(t)
	server := kubetest.Start(t)
	server.Apply(movedIngress)
	runInBrowser(t, "kubernetes.js", "KUBECONFIG="+server.Kubeconfig, "KUBERNETES_SERVICE_HOST=")
}
