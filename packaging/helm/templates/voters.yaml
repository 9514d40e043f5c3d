{{- $pod := dict "Values" .Values "role" .Values.voters "component" "voter" }}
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
  - {kind: ServiceAccount, name: grapevine, namespace: {{ quote .Release.Namespace }}}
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
  replicas: {{ .Values.voters.replicas }}
  serviceName: grapevine-peers
  # All nodes start at once, because none of them founds the cluster alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: voter}
  template:
    metadata:
      {{- include "grapevine.podMetadata" $pod | nindent 6 }}
    spec:
      enableServiceLinks: false
      serviceAccountName: grapevine
      automountServiceAccountToken: true
      {{- include "grapevine.podSpec" $pod | nindent 6 }}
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
        {{- if .Values.controller.enabled }}
        sysctls: [{name: net.ipv4.ip_unprivileged_port_start, value: "0"}]
        {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      containers:
        - name: agent
          image: {{ quote .Values.image }}
          args:
            - run
            - --bootstrap-expect=3
            - --join=grapevine-0.grapevine-peers:7946,grapevine-1.grapevine-peers:7946,grapevine-2.grapevine-peers:7946
            - --keep-secret=kubernetes:grapevine-bootstrap
            - --keep-edge-token=kubernetes:grapevine-edge-token
            {{- if .Values.edges.readOnly }}
            - --read-only-edges
            {{- end }}
            {{- include "grapevine.listeners" $pod | nindent 12 }}
            {{- if .Values.controller.enabled }}
            - --kubernetes-controller
            {{- if ne (include "grapevine.controllerName" .) "grapevine.example/gateway" }}
            - {{ print "--kubernetes-controller-name=" (include "grapevine.controllerName" .) | quote }}
            {{- end }}
            - --kubernetes-publish-service=grapevine
            - --https=:8443
            {{- end }}
          env:
            {{- include "grapevine.env" $pod | nindent 12 }}
          ports:
            {{- include "grapevine.ports" $pod | nindent 12 }}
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
          resources: {{ toJson .Values.voters.resources }}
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
          requests: {storage: {{ quote .Values.voters.storage }}}
        {{- with .Values.voters.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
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
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  # With Local, the nodes see the addresses of the clients.
  externalTrafficPolicy: Local
  {{- end }}
  selector: {app.kubernetes.io/name: grapevine}
  ports:
    - {name: http, port: 80, targetPort: http}
    {{- if .Values.controller.enabled }}
    - {name: https, port: 443, targetPort: https}
    {{- end }}
