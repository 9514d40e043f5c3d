{{/* What voters and edges have in common. "role" is .Values.voters or .Values.edges. */}}

{{/* Two installations with one controller name would serve each other's classes, so it follows the class by default. */}}
{{- define "grapevine.controllerName" -}}
{{- $c := .Values.controller -}}
{{- $c.name | default (eq $c.className "grapevine" | ternary "grapevine.example/gateway" (print "grapevine.example/gateway-" $c.className)) -}}
{{- end }}

{{- define "grapevine.podMetadata" -}}
labels: {{ merge (dict "app.kubernetes.io/name" "grapevine" "app.kubernetes.io/component" .component) .role.podLabels | toJson }}
{{- with .role.podAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "grapevine.podSpec" -}}
# A node stops at most 20 seconds after its grace period and its stop timeout.
terminationGracePeriodSeconds: {{ add .Values.graceSeconds (.Values.stopTimeoutSeconds | default 30) 25 }}
{{- range $field := list "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- with get $.role $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "grapevine.listeners" -}}
- --listener=probes=http://:10254
{{- if (.Values.controller.internal).enabled }}
- --listener=internal-http=http://:8081
- --listener=internal-https=https://:8444
{{- end }}
{{- /* The flag would hide the variable. */}}
{{- range .role.env }}
{{- if eq .name "AGENT_LISTENER" }}
{{- range required "AGENT_LISTENER needs a value, not valueFrom" .value | splitList "," }}
- {{ print "--listener=" (trim .) | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- if .Values.metrics.enabled }}
- --metrics=:{{ .Values.metrics.port }}
{{- end }}
{{- end }}

{{- define "grapevine.env" -}}
- name: AGENT_NODE
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: AGENT_ADVERTISE
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
{{- if ne (int .Values.graceSeconds) 5 }}
- {name: AGENT_GRACE, value: {{ int .Values.graceSeconds }}s}
{{- end }}
{{- if ne (int (.Values.stopTimeoutSeconds | default 30)) 30 }}
- {name: AGENT_STOP_TIMEOUT, value: {{ int .Values.stopTimeoutSeconds }}s}
{{- end }}
{{- range .role.env }}
{{- if eq .name "AGENT_STOP_TIMEOUT" }}
{{- fail "stopTimeoutSeconds sets AGENT_STOP_TIMEOUT and the pod's time to stop: remove the variable from env" }}
{{- end }}
{{- if and (eq .name "AGENT_GRACE") (ne (int $.Values.graceSeconds) 5) }}
{{- fail "graceSeconds sets AGENT_GRACE: remove it from env" }}
{{- end }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- define "grapevine.ports" -}}
- {name: http, containerPort: 8080}
- {name: peers, containerPort: 7946, protocol: TCP}
- {name: peers-udp, containerPort: 7946, protocol: UDP}
- {name: probes, containerPort: 10254}
{{- if .Values.controller.enabled }}
- {name: https, containerPort: 8443}
{{- end }}
{{- if (.Values.controller.internal).enabled }}
- {name: internal-http, containerPort: 8081}
- {name: internal-https, containerPort: 8444}
{{- end }}
{{- if .Values.metrics.enabled }}
- {name: metrics, containerPort: {{ .Values.metrics.port }}}
{{- end }}
{{- end }}
