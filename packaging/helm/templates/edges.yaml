{{- $pod := dict "Values" .Values "role" .Values.edges "component" "edge" }}
{{- if .Values.edges.enabled }}
# Nodes that serve requests and never vote. They need no disk, so they can be scaled at any time.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: grapevine-edge
  labels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: edge}
spec:
  # replicas is missing on purpose, so that an upgrade keeps the number that "kubectl scale" or an
  # autoscaler has set.
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: edge}
  template:
    metadata:
      {{- include "grapevine.podMetadata" $pod | nindent 6 }}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      {{- include "grapevine.podSpec" $pod | nindent 6 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: edge}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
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
            - --leave-on-stop
            - --join=grapevine-0.grapevine-peers:7946,grapevine-1.grapevine-peers:7946,grapevine-2.grapevine-peers:7946
            - --token-file=/run/secrets/grapevine/token
            {{- include "grapevine.listeners" $pod | nindent 12 }}
            {{- if .Values.controller.enabled }}
            - --https=:8443
            {{- end }}
          env:
            {{- include "grapevine.env" $pod | nindent 12 }}
          ports:
            {{- include "grapevine.ports" $pod | nindent 12 }}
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
          resources: {{ toJson .Values.edges.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: join, mountPath: /run/secrets/grapevine, readOnly: true}
      volumes:
        - name: data
          emptyDir: {}
        # Because the key is named, the pod waits until the voters have stored the first token.
        - name: join
          secret: {secretName: grapevine-edge-token, items: [{key: token, path: token}], defaultMode: 0440}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: grapevine-edge
  labels: {app.kubernetes.io/name: grapevine}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: grapevine, app.kubernetes.io/component: edge}
{{- end }}
