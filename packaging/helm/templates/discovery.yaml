{{- if .Values.discovery.enabled }}
# Lets the voters find the pods of Services in all namespaces. They do so for all gateways, including the edges.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: grapevine-discovery-{{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: grapevine}
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: grapevine-discovery-{{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: grapevine}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: grapevine-discovery-{{ .Release.Namespace }}}
subjects:
  - {kind: ServiceAccount, name: grapevine, namespace: {{ quote .Release.Namespace }}}
{{- end }}
