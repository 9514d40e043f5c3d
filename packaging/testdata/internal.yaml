# A second installation in a cluster, with most values.
graceSeconds: 30
voters: &pods
  podLabels: {team: platform}
  podAnnotations: {example.com/note: noted}
  nodeSelector: {pool: ingress}
  tolerations: [{key: dedicated, operator: Exists}]
  affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: Exists}]}]}}}
  priorityClassName: system-cluster-critical
  env: [{name: AGENT_LISTENER, value: "a=http://:9001,b=http://:9002"}]
edges: *pods
controller: {enabled: true, className: internal, allow: [externalName, unverifiedTLS], defaultCertificate: wildcard}
service: {annotations: {scheme: internal-only}}
metrics: {enabled: true}
