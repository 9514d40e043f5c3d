# With these values, the chart has the same objects as ../kubernetes, which a test checks.
image: registry.example.com/grapevine:latest
imagePullSecrets: [] # such as [{name: registry}]

# How long a stopping node still accepts requests, so that the load balancer notices first.
graceSeconds: 5
# How long its requests may then take to finish. Its pod gets 25 seconds more than both together.
stopTimeoutSeconds: 30

voters:
  replicas: 3 # from 7 on, five of them vote
  storage: 4Gi # can't be changed after the installation, nor can storageClass
  storageClass: "" # empty: the default class
  env: [] # such as [{name: AGENT_REGION, value: eu}]; each flag of "agent run" has a variable
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 1Gi}
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

# kubectl scale or an autoscaler sets the number of edges, which is 1 at first.
edges:
  enabled: true
  readOnly: false # true: other nodes let new edges change nothing
  env: []
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 1Gi}
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

# Lets the voters list and watch EndpointSlices in all namespaces.
discovery:
  enabled: true

# Serves Ingress and Gateway API resources of its class, and adds port 443. It lets the voters read all Secrets.
controller:
  enabled: false
  className: grapevine # of the IngressClass and the GatewayClass; each installation in a cluster needs its own
  name: "" # the controller in these classes; empty: grapevine.example/gateway, followed by -CLASSNAME for another className
  allow: [] # what all namespaces may use: provider:NAME, policy:NAME, and the unsafe externalName, authURLAcrossNamespaces, unverifiedTLS
  defaults: "" # ingress-nginx: Ingresses get its defaults for HSTS, slashes, timeouts and add_header
  defaultCertificate: "" # a Secret for hosts without a certificate, as NAMESPACE/NAME, or NAME in this namespace
  # Adds a second address: the Service grapevine-internal, and the classes CLASSNAME-internal, with the same allow and defaults.
  internal:
    enabled: false
    defaultCertificate: ""
    service:
      type: "" # empty: LoadBalancer with a known annotation for an internal one or for a pool, or else ClusterIP
      annotations: {} # those with which your cloud creates an internal load balancer

service:
  type: LoadBalancer # or NodePort, or ClusterIP
  annotations: {}

# Adds a port for metrics, which needs no token, and the Service grapevine-metrics.
metrics:
  enabled: false
  port: 9090
  serviceMonitor: # needs the CRDs of the Prometheus Operator
    enabled: false
    labels: {} # such as {release: prometheus}
    interval: "" # empty: that of Prometheus
