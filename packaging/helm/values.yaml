# With these values, the chart has the same objects as ../kubernetes, which a test checks.
image: registry.example.com/grapevine:latest
imagePullSecrets: [] # such as [{name: registry}]

voters:
  replicas: 3 # from 7 on, five of them vote
  storage: 4Gi # can't be changed after the installation, nor can storageClass
  storageClass: "" # empty: the default class
  env: [] # such as [{name: AGENT_REGION, value: eu}]; each flag of "agent run" has a variable
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 1Gi}

# kubectl scale or an autoscaler sets the number of edges, which is 1 at first.
edges:
  enabled: true
  env: []
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 1Gi}

# Lets the voters list and watch EndpointSlices in all namespaces.
discovery:
  enabled: true

# Serves Ingress and Gateway API resources of the class grapevine, and adds port 443. It lets the voters read all Secrets.
controller:
  enabled: false

service:
  type: LoadBalancer # or NodePort, or ClusterIP
