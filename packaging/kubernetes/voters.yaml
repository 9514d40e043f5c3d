# The nodes that vote on changes, each with its own disk. They also serve requests. See docs/operations/containers.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: grapevine
  labels: {app.kubernetes.io/name: grapevine}
---
# The first voter generates the secret. This manifest has no data, so applying it again keeps the secret.
apiVersion: v1
kind: Secret
metadata:
  name: grapevine-bootstrap
  labels: {app.kubernetes.io/name: grapevine}
---
# The voters keep a short-lived join token for edges here.
apiVersion: v1
kind: Secret
metadata:
  name: grapevine-edge-token
  labels: {app.kubernetes.io/name: grapevine}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: grapevine
  labels: {app.kubernetes.io/name: grapevine}
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [grapevine-bootstrap, grapevine-edge-token]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: grapevine
  labels: {app.kubernetes.io/name: grapevine}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: grapevine}
subjects:
  - {kind: ServiceAccount, name: grapevine}
---
apiVersion: v1
kind: Service
metadata:
  name: grapevine-peers
  labels: {app.kubernetes.io/name: grapevine}
spec:
  clusterIP: None
  # Nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: voter}
  ports:
    - {name: peers, port: 7946, protocol: TCP}
    - {name: peers-udp, port: 7946, protocol: UDP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: grapevine
  labels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: voter}
spec:
  replicas: 3
  serviceName: grapevine-peers
  # All nodes start at once, because none of them founds the cluster alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: voter}
  template:
    metadata:
      labels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: voter}
    spec:
      enableServiceLinks: false
      serviceAccountName: grapevine
      automountServiceAccountToken: true
      # A node stops after the grace period of 5 seconds, and at most 45 more seconds for requests in progress.
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: voter}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: agent
          image: registry.example.com/grapevine:latest
          args:
            - run
            - --bootstrap-expect=3
            - --join=grapevine-0.grapevine-peers:7946,grapevine-1.grapevine-peers:7946,grapevine-2.grapevine-peers:7946
            - --keep-secret=kubernetes:grapevine-bootstrap
            - --keep-edge-token=kubernetes:grapevine-edge-token
            - --listener=probes=http://:10254
          env:
            - name: AGENT_NODE
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: AGENT_ADVERTISE
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          ports:
            - {name: http, containerPort: 8080}
            - {name: peers, containerPort: 7946, protocol: TCP}
            - {name: peers-udp, containerPort: 7946, protocol: UDP}
            - {name: probes, containerPort: 10254}
          # Loading a large store takes time.
          startupProbe:
            httpGet: {path: /health/live, port: probes}
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /health/live, port: probes}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health/ready, port: probes}
            periodSeconds: 2
            failureThreshold: 2
          resources:
            requests: {cpu: 250m, memory: 512Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 4Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: grapevine
  labels: {app.kubernetes.io/name: grapevine}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: voter}
---
apiVersion: v1
kind: Service
metadata:
  name: grapevine
  labels: {app.kubernetes.io/name: grapevine}
spec:
  type: LoadBalancer
  # With Local, the nodes see the addresses of the clients.
  externalTrafficPolicy: Local
  selector: {app.kubernetes.io/name: grapevine}
  ports:
    - {name: http, port: 80, targetPort: http}
