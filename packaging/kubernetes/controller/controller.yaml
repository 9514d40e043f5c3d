# Lets the voters read Ingress and Gateway API resources in all namespaces, with the Secrets that these refer to.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: grapevine-controller-NAMESPACE
  labels: {app.kubernetes.io/name: grapevine}
rules:
  - apiGroups: [""]
    resources: [configmaps, namespaces, secrets, services]
    verbs: [list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [ingressclasses, ingresses]
    verbs: [list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [backendtlspolicies, gatewayclasses, gateways, grpcroutes, httproutes, listenersets, referencegrants, tcproutes, tlsroutes, udproutes]
    verbs: [list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [ingresses/status]
    verbs: [patch]
  - apiGroups: [gateway.networking.k8s.io]
    resources:
      [backendtlspolicies/status, gatewayclasses/status, gateways/status, grpcroutes/status, httproutes/status, listenersets/status,
       tcproutes/status, tlsroutes/status, udproutes/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: grapevine-controller-NAMESPACE
  labels: {app.kubernetes.io/name: grapevine}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: grapevine-controller-NAMESPACE}
subjects:
  - {kind: ServiceAccount, name: grapevine}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: grapevine
  labels: {app.kubernetes.io/name: grapevine}
spec: {controller: grapevine.example/gateway}
