{{- if and .Values.metrics.serviceMonitor.enabled (not .Values.metrics.enabled) }}
{{- fail "metrics.serviceMonitor.enabled needs metrics.enabled" }}
{{- end }}
{{- if .Values.metrics.enabled }}
# Metrics have their own Service, so that the load balancer doesn't publish them.
apiVersion: v1
kind: Service
metadata:
  name: grapevine-metrics
  labels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: metrics}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: grapevine}
  ports:
    - {name: metrics, port: {{ .Values.metrics.port }}, targetPort: metrics}
{{- end }}
{{- if .Values.metrics.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: grapevine
  labels: {{ merge (dict "app.kubernetes.io/name" "grapevine") .Values.metrics.serviceMonitor.labels | toJson }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: metrics}
  endpoints:
    - port: metrics
      {{- with .Values.metrics.serviceMonitor.interval }}
      interval: {{ quote . }}
      {{- end }}
{{- end }}
