{{- $c := .Values.controller }}
{{- if ($c.internal).enabled }}
{{- if not $c.enabled }}
{{- fail "controller.internal.enabled needs controller.enabled" }}
{{- end }}
{{- if and .Values.metrics.enabled (has (int .Values.metrics.port) (list 8081 8444)) }}
{{- fail "the internal listeners have the ports 8081 and 8444: choose another metrics.port" }}
{{- end }}
{{- $service := $c.internal.service | default dict }}
{{- /* In a cloud, a load balancer is public unless an annotation says otherwise. */}}
{{- $isPrivate := toJson $service.annotations | regexMatch `(?i)load-?balancer-(internal|private)":"true"|load-?balancer-(scheme|type)":"internal"|metallb|lb-?ipam` }}
{{- $type := $service.type | default (ternary "LoadBalancer" "ClusterIP" $isPrivate) }}
{{- $controller := print (include "grapevine.controllerName" .) "/at/internal" }}
apiVersion: v1
kind: Service
metadata:
  name: grapevine-internal
  labels: {app.kubernetes.io/name: grapevine}
  {{- with $service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ $type }}
  {{- if ne $type "ClusterIP" }}
  externalTrafficPolicy: Local
  {{- end }}
  selector: {app.kubernetes.io/name: grapevine}
  # The controller takes each targetPort for the name of a listener.
  ports:
    - {name: http, port: 80, targetPort: internal-http}
    - {name: https, port: 443, targetPort: internal-https}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  {{- include "grapevine.internalClass" . | nindent 2 }}
    {{- with $c.defaults }}
    grapevine.example/defaults: {{ quote . }}
    {{- end }}
    {{- with $c.internal.defaultCertificate }}
    grapevine.example/default-certificate: {{ contains "/" . | ternary . (print $.Release.Namespace "/" .) | quote }}
    {{- end }}
spec: {controller: {{ quote $controller }}}
{{- if .Capabilities.APIVersions.Has "gateway.networking.k8s.io/v1" }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  {{- include "grapevine.internalClass" . | nindent 2 }}
spec: {controllerName: {{ quote $controller }}}
{{- end }}
{{- end }}

{{- define "grapevine.internalClass" -}}
name: {{ .Values.controller.className }}-internal
labels: {app.kubernetes.io/name: grapevine}
annotations:
  grapevine.example/service: {{ .Release.Namespace }}/grapevine-internal
  {{- with .Values.controller.allow }}
  grapevine.example/allow: {{ join "," . | quote }}
  {{- end }}
{{- end }}
