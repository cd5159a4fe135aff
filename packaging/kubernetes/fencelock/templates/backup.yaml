{{- $backup := .Values.backup | default dict }}
{{- if $backup.schedule }}
{{- $kind := dict }}
{{- include "fencelock.kind" (dict "into" $kind "root" . "component" "backup") -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "fencelock.name" . }}-backup
  {{- include "fencelock.metadata" (list .) | nindent 2 }}
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata: {{- include "fencelock.metadata" (list .) | nindent 6 }}
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 1800 # A pod that cannot start must not block later backups.
      template:
        metadata: {{- include "fencelock.podMetadata" $kind | nindent 10 }}
        spec:
          {{- include "fencelock.pod" $kind | nindent 10 }}
            - name: backups
              persistentVolumeClaim: {claimName: {{ include "fencelock.backupClaim" . }}}
          automountServiceAccountToken: false
          restartPolicy: Never # keeps the log of each attempt
          containers:
            - name: backup
              command: [/usr/bin/fencelock, backup, /backups, --keep={{ $backup.keep | required "backup.keep has no value: set it, or use --reset-then-reuse-values instead of --reuse-values" }}, --timeout=2m]
              {{- include "fencelock.container" $kind | nindent 14 }}
                - {name: backups, mountPath: /backups}
              env:
                - name: FENCELOCK_ENDPOINTS
                  value: "{{ include "fencelock.name" . }}:3362"
                {{- with include "fencelock.toolAdmin" . | trim }}{{ nindent 16 . }}{{ end }}
                {{- with include "fencelock.extraEnv" $kind }}{{ nindent 16 . }}{{ end }}
{{- end }}
