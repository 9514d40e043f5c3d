# Lets the voters find the pods of Services in all namespaces. They do so for all gateways, including the edges.
# kustomization.yaml fills in the namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: grapevine-discovery-NAMESPACE
  labels: {app.kubernetes.io/name: grapevine}
rules:
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: grapevine-discovery-NAMESPACE
  labels: {app.kubernetes.io/name: grapevine}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: grapevine-discovery-NAMESPACE}
subjects:
  - {kind: ServiceAccount, name: grapevine}
