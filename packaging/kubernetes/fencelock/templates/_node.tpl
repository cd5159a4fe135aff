{{- /* Changes when the nodes must restart. */}}
{{- define "fencelock.revision" -}}
{{ regexReplaceAll "\n *- --peer=.*" (include "fencelock.nodePod" .) "" | sha256sum | trunc 12 }}
{{- end }}

{{- define "fencelock.nodeContainer" -}}
{{ include "fencelock.container" . }}
  - name: data
    mountPath: /var/lib/fencelock
env:
  - name: FENCELOCK_NODE_ID
    valueFrom:
      fieldRef:
        fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
{{- end }}

{{- define "fencelock.nodePod" -}}
{{ include "fencelock.pod" . }}
automountServiceAccountToken: false
terminationGracePeriodSeconds: 60
topologySpreadConstraints:
  {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
  - topologyKey: {{ . }}
    maxSkew: 1
    whenUnsatisfiable: DoNotSchedule
    nodeTaintsPolicy: Honor # Do not count machines that accept no pods.
    labelSelector:
      matchLabels: {{- include "fencelock.labels" $ | nindent 8 }}
        app.kubernetes.io/component: node
  {{- end }}
initContainers:
  - name: prepare # Sets the files of a removed node or a replaced cluster aside, if the Job "apply" says so.
    command: [/usr/bin/fencelock, kubernetes, prepare]
    {{- include "fencelock.nodeContainer" . | nindent 4 }}
    envFrom:
      - configMapRef: {name: {{ .Release.Name }}-cluster, optional: true}
containers:
  - name: fencelock
    args: {{- include "fencelock.options" . | trim | nindent 6 }}
    {{- include "fencelock.nodeContainer" . | nindent 4 }}
      - name: FENCELOCK_ZONE # Empty before Kubernetes 1.35.
        valueFrom:
          fieldRef:
            fieldPath: metadata.labels['topology.kubernetes.io/zone']
      - name: NAMESPACE
        valueFrom:
          fieldRef:
            fieldPath: metadata.namespace
      - name: FENCELOCK_HTTP_HOST # With those of "config": an argument would replace this list.
        {{- $hosts := printf "%[1]s,%[1]s.$(NAMESPACE),%[1]s.$(NAMESPACE).svc" .Release.Name }}
        {{- range pick (.Values.config | default dict) "http_host" "http-host" }}{{ $hosts = print $hosts "," . }}{{ end }}
        value: {{ quote $hosts }}
      # For the tool: kubectl exec fencelock-1 -- fencelock status
      - name: FENCELOCK_ENDPOINTS
        value: localhost:3362
      {{- with include "fencelock.toolTls" . | trim }}{{ nindent 6 . }}{{ end }}
    ports:
      - name: grpc
        containerPort: 3362
      - name: nodes
        containerPort: 3363
      - name: http
        containerPort: 3364
    {{- $scheme := include "fencelock.tlsSecret" . | empty | ternary "HTTP" "HTTPS" }}
    startupProbe: # up to five minutes to load millions of locks
      httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
      periodSeconds: 2
      timeoutSeconds: 5
      failureThreshold: 150
    livenessProbe:
      httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
      timeoutSeconds: 5
      failureThreshold: 6
    readinessProbe:
      httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
      periodSeconds: 2
      timeoutSeconds: 5
{{- end }}
