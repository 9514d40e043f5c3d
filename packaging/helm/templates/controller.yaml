{{- if .Values.controller.enabled }}
# Lets the voters read Ingress and Gateway API resources in all namespaces, with the Secrets that these refer to.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: grapevine-controller-{{ .Release.Namespace }}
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
  name: grapevine-controller-{{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: grapevine}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: grapevine-controller-{{ .Release.Namespace }}}
subjects:
  - {kind: ServiceAccount, name: grapevine, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: {{ quote .Values.controller.className }}
  labels: {app.kubernetes.io/name: grapevine}
  {{- if or .Values.controller.allow .Values.controller.defaultCertificate .Values.controller.defaults }}
  annotations:
    {{- with .Values.controller.defaults }}
    grapevine.example/defaults: {{ quote . }}
    {{- end }}
    {{- with .Values.controller.allow }}
    grapevine.example/allow: {{ join "," . | quote }}
    {{- end }}
    {{- with .Values.controller.defaultCertificate }}
    grapevine.example/default-certificate: {{ contains "/" . | ternary . (print $.Release.Namespace "/" .) | quote }}
    {{- end }}
  {{- end }}
spec: {controller: {{ include "grapevine.controllerName" . | quote }}}
{{- if .Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1" }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: {{ quote .Values.controller.className }}
  labels: {app.kubernetes.io/name: grapevine}
  {{- with .Values.controller.allow }}
  annotations:
    grapevine.example/allow: {{ join "," . | quote }}
  {{- end }}
spec: {controllerName: {{ include "grapevine.controllerName" . | quote }}}
{{- end }}
{{- end }}
