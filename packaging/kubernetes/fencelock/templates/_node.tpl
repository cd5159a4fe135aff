{{- /* Changes when the nodes must restart. */}}
{{- define "fencelock.revision" -}}
{{- $node := dict }}
{{- include "fencelock.kind" (dict "into" $node "root" . "component" "node") }}
{{- $template := print (include "fencelock.podMetadata" $node) (include "fencelock.nodePod" $node) }}
{{- regexReplaceAll "\n *- --peer=.*" $template "" | sha256sum | trunc 12 }}
{{- end }}

{{- define "fencelock.nodeContainer" -}}
{{ include "fencelock.container" . }}
  - name: data
    mountPath: /var/lib/fencelock
  - name: revision
    mountPath: /etc/fencelock-chart
    readOnly: true
env:
  - name: FENCELOCK_NODE_ID
    valueFrom:
      fieldRef:
        fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
{{- end }}

{{- define "fencelock.nodePod" -}}
{{ include "fencelock.pod" . }}
  - name: revision
    projected:
      sources:
        - configMap: {name: {{ include "fencelock.name" . }}-revision, optional: true}
automountServiceAccountToken: false
terminationGracePeriodSeconds: 60
initContainers:
  - name: prepare # Sets the files of a removed node or a replaced cluster aside, if the Job "apply" says so.
    command: [/usr/bin/fencelock, kubernetes, prepare]
    {{- include "fencelock.nodeContainer" . | nindent 4 }}
    envFrom:
      - configMapRef: {name: {{ include "fencelock.name" . }}-cluster, optional: true}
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
        {{- $hosts := printf "%[1]s,%[1]s.$(NAMESPACE),%[1]s.$(NAMESPACE).svc,%[1]s.$(NAMESPACE).svc.cluster.local" (include "fencelock.name" .) }}
        {{- range pick (.Values.config | default dict) "http_host" "http-host" }}{{ $hosts = print $hosts "," . }}{{ end }}
        value: {{ quote $hosts }}
      # For the tool: kubectl exec fencelock-1 -- fencelock status
      - name: FENCELOCK_ENDPOINTS
        value: localhost:3362
      - name: POD_REVISION
        value: {{ .revision | default "" | quote }}
      {{- with include "fencelock.toolTls" . | trim }}{{ nindent 6 . }}{{ end }}
      {{- with include "fencelock.extraEnv" . }}{{ nindent 6 . }}{{ end }}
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
