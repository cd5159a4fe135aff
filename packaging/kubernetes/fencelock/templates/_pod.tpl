{{- define "fencelock.labels" -}}
app.kubernetes.io/name: fencelock
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "fencelock.tlsSecret" -}}
{{ .Values.tls.secret | default (empty .Values.tls.issuer | ternary "" (print .Release.Name "-tls")) }}
{{- end }}

{{- /* "yes" if the cluster was formed, even if all volumes are lost now: an empty cluster would hand out old tokens
       again. `helm template` and kustomize cannot look. */}}
{{- define "fencelock.wasFormed" -}}
{{- $nodes := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $formed := or (dig "metadata" "annotations" "fencelock/was-formed" "" $nodes) (dig "status" "readyReplicas" 0 $nodes) }}
{{- range (lookup "batch/v1" "Job" .Release.Namespace "").items }}
  {{- if hasPrefix (print $.Release.Name "-init-") .metadata.name }}
    {{- $formed = or $formed (dig "status" "succeeded" 0 .) }}
  {{- end }}
{{- end }}
{{- if $formed }}yes{{ end }}
{{- end }}

{{- /* What the nodes and the Job that forms the cluster have in common. */}}
{{- define "fencelock.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
volumes:
  - name: config
    projected:
      sources:
        {{- range compact (list (include "fencelock.tlsSecret" .) .Values.accessSecret) }}
        - secret:
            name: {{ . }}
        {{- else }} []
        {{- end }}
  {{- with .Values.redisSecret.name }}
  - name: redis
    secret:
      secretName: {{ . }}
  {{- end }}
{{- end }}

{{- /* Ends within volumeMounts, so that the nodes can add their data. */}}
{{- define "fencelock.container" -}}
name: fencelock
image: {{ .Values.image }}{{ if not (regexMatch "[:@][^/]*$" .Values.image) }}:{{ .Chart.AppVersion }}{{ end }}
args:
  {{- $name := .Release.Name }}
  {{- $ids := untilStep 1 (add1 .Values.nodes | int) 1 }}
  {{- range $ids }}
  - --peer={{ . }}={{ $name }}-{{ . }}.{{ $name }}-nodes:3363
  {{- end }}
  {{- if include "fencelock.tlsSecret" . }}
  - --tls-ca=/etc/fencelock/ca.crt
  - --tls-cert=/etc/fencelock/tls.crt
  - --tls-key=/etc/fencelock/tls.key
  {{- range $ids }}
  - --peer-name={{ . }}={{ $name }}
  {{- end }}
  {{- end }}
  {{- if .Values.accessSecret }}
  - --rules=/etc/fencelock/rules
  - --credentials=/etc/fencelock/credentials
  {{- end }}
  {{- if .Values.redisSecret.name }}
  {{- with .Values.redisSecret.passwordKey }}
  - --redis-password-file=/etc/fencelock-redis/{{ . }}
  {{- end }}
  {{- with .Values.redisSecret.sentinelPasswordKey }}
  - --redis-sentinel-password-file=/etc/fencelock-redis/{{ . }}
  {{- end }}
  {{- end }}
  {{- range $option, $value := omit (.Values.config | default dict) "http_host" "http-host" }}
  - {{ printf "--%s=%s" (replace "_" "-" $option) (kindIs "string" $value | ternary $value (toJson $value)) | quote }}
  {{- end }}
resources: {{- toYaml .Values.resources | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
volumeMounts:
  - name: config
    mountPath: /etc/fencelock
    readOnly: true
  {{- if .Values.redisSecret.name }}
  - name: redis
    mountPath: /etc/fencelock-redis
    readOnly: true
  {{- end }}
{{- end }}
