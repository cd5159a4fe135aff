{{- /* `helm upgrade --reuse-values` omits the defaults of values that the installed chart did not have. So a value that
       the last release lacks needs its default in the templates, too. `default dict` allows a section to be null. */}}

{{- /* No value and no alias may change this: another name is another, empty cluster, which grants held locks. */}}
{{- define "fencelock.name" -}}
{{ .Release.Name }}
{{- end }}

{{- define "fencelock.selector" -}}
app.kubernetes.io/name: fencelock
app.kubernetes.io/instance: {{ include "fencelock.name" . | quote }}
{{- end }}

{{- define "fencelock.labels" -}}
{{ include "fencelock.selector" . }}
{{- include "fencelock.texts" (list .Values.commonLabels) }}
{{- end }}

{{- /* Of a resource: a list of the root, and of more annotations if it has any. */}}
{{- define "fencelock.metadata" -}}
labels: {{- include "fencelock.labels" (first .) | nindent 2 }}
{{- with include "fencelock.texts" (prepend (rest .) (first .).Values.commonAnnotations) }}
annotations: {{- replace "\n" "\n  " . }}
{{- end }}
{{- end }}

{{- /* The same for a hook that Argo CD runs before the sync, in an order that must stay. Ends within annotations. */}}
{{- define "fencelock.earlyMetadata" -}}
labels: {{- include "fencelock.labels" . | nindent 2 }}
annotations:
  {{- include "fencelock.texts" (list (omit (.Values.commonAnnotations | default dict) "argocd.argoproj.io/sync-wave")) | replace "\n" "\n  " }}
{{- end }}

{{- /* Of all pods but the Jobs. Empty: the default of the namespace. */}}
{{- define "fencelock.account" -}}
{{- $account := .Values.serviceAccount | default dict }}
{{- if eq ($account.name | default "") (print (include "fencelock.name" .) "-jobs") }}
{{- fail (printf "choose another serviceAccount.name: %s is the account of the Jobs, which is deleted after each change" $account.name) }}
{{- end }}
{{- $account.name | default (empty $account.create | ternary "" (include "fencelock.name" .)) }}
{{- end }}

{{- /* A mesh takes the protocol of a port from its name, and would read TLS as HTTP. */}}
{{- define "fencelock.clientPort" -}}
- name: {{ .name }}
  port: {{ .port }}
  {{- if include "fencelock.tlsSecret" .root }}
  appProtocol: tcp
  {{- end }}
{{- end }}

{{- /* What all pods have in common. Ends within volumes. The Job "check" starts without its Secrets. */}}
{{- define "fencelock.pod" -}}
enableServiceLinks: false
{{- if has .component (list "check" "apply") }}
serviceAccountName: {{ include "fencelock.name" . }}-jobs
{{- else if include "fencelock.account" . }}
serviceAccountName: {{ include "fencelock.account" . | quote }}
{{- end }}
{{- include "fencelock.pullSecrets" . }}
{{- include "fencelock.placement" . }}
securityContext: {{- include "fencelock.podSecurity" . | nindent 2 }}
volumes:
  {{- with .pod.extraVolumes }}{{ toYaml . | nindent 2 }}{{ end }}
  - name: config
    projected:
      sources:
        {{- range compact (list (include "fencelock.tlsSecret" .) (and .Values.adminKey .Values.accessSecret)) }}
        - secret:
            name: {{ quote . }}
            {{- if eq . (include "fencelock.ownCaSecret" $) }}
            items: # No pod needs the CA's key.
              {{- range list "ca.crt" "tls.crt" "tls.key" }}
              - {key: {{ . }}, path: {{ . }}}
              {{- end }}
            {{- end }}
            {{- if eq $.component "check" }}
            optional: true
            {{- end }}
        {{- else }} []
        {{- end }}
  {{- with (.Values.redisSecret | default dict).name }}
  - name: redis
    secret:
      secretName: {{ quote . }}
      {{- if eq $.component "check" }}
      optional: true
      {{- end }}
  {{- end }}
{{- end }}

{{- /* What all containers have in common. Ends within volumeMounts. */}}
{{- define "fencelock.container" -}}
{{ include "fencelock.image" . }}
resources: {{- toYaml .pod.resources | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {{- include "fencelock.containerSecurity" . | nindent 2 }}
volumeMounts:
  {{- with .pod.extraVolumeMounts }}{{ toYaml . | nindent 2 }}{{ end }}
  - name: config
    mountPath: /etc/fencelock
    readOnly: true
  {{- if (.Values.redisSecret | default dict).name }}
  - name: redis
    mountPath: /etc/fencelock-redis
    readOnly: true
  {{- end }}
{{- end }}

{{- /* Of fencelockd. Only the --peer options depend on the number of nodes, and members do not use those. */}}
{{- define "fencelock.options" -}}
{{- $name := include "fencelock.name" . }}
{{- range untilStep 1 (add1 .Values.nodes | int) 1 }}
- --peer={{ . }}={{ $name }}-{{ . }}.{{ $name }}-nodes:3363
{{- end }}
{{- if include "fencelock.tlsSecret" . }}
- --tls-ca=/etc/fencelock/ca.crt
- --tls-cert=/etc/fencelock/tls.crt
- --tls-key=/etc/fencelock/tls.key
{{- /* All that may join later. Node 6 runs in the Job of a restore. */}}
{{- range list 1 2 3 4 5 6 }}
- --peer-name={{ . }}={{ $name }}
{{- end }}
{{- end }}
{{- include "fencelock.refuseRemovedValues" . }}
{{- if include "fencelock.hasDocument" . }}
- --rules=cluster
{{- end }}
{{- $redis := .Values.redisSecret | default dict }}
{{- if $redis.name }}
{{- with hasKey $redis "passwordKey" | ternary $redis.passwordKey "redis-password" }}
- {{ print "--redis-password-file=/etc/fencelock-redis/" . | quote }}
{{- end }}
{{- with $redis.sentinelPasswordKey }}
- {{ print "--redis-sentinel-password-file=/etc/fencelock-redis/" . | quote }}
{{- end }}
{{- end }}
{{- if include "fencelock.flag" (list . "bootstrap") }}
{{- fail "config.bootstrap would form a second cluster whenever the volumes are lost: remove it, because the chart forms the cluster itself" }}
{{- end }}
{{- range $option, $value := omit (.Values.config | default dict) "http_host" "http-host" }}
{{- if ne (print $option "=" $value) "rules=cluster" }}
- {{ printf "--%s=%s" (replace "_" "-" $option) (kindIs "string" $value | ternary $value (toJson $value)) | quote }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The variables with which the tool connects. */}}
{{- define "fencelock.toolTls" -}}
{{- if include "fencelock.tlsSecret" . }}
- name: FENCELOCK_CA
  value: /etc/fencelock/ca.crt
- name: FENCELOCK_CERT
  value: /etc/fencelock/tls.crt
- name: FENCELOCK_KEY
  value: /etc/fencelock/tls.key
{{- end }}
{{- end }}

{{- define "fencelock.toolAdmin" -}}
{{- with include "fencelock.toolTls" . }}{{ . }}
- name: FENCELOCK_SERVER_NAME
  value: {{ include "fencelock.name" $ | quote }}
{{- end }}
{{- with .Values.adminKey }}
- name: FENCELOCK_CREDENTIAL_FILE
  value: {{ print "/etc/fencelock/" . | quote }}
{{- end }}
{{- end }}

{{- define "fencelock.backupClaim" -}}
{{ (.Values.backup | default dict).claim | default (print (include "fencelock.name" .) "-backups") | quote }}
{{- end }}
