{{- /* Two Jobs carry out each change: "check" before the other manifests are applied, and "apply" after them. The
       templates decide nothing, because Argo CD renders them without a look at Kubernetes. */}}
{{- $name := include "fencelock.name" . }}
{{- $backup := .Values.backup | default dict }}
{{- $restore := .Values.restore | default dict }}
{{- $hasOwnCa := include "fencelock.hasOwnCa" . }}

{{- /* Before an install, the check creates the CA, or protects the cluster on the volumes of an earlier one. */}}
{{- define "fencelock.checkHooks" -}}
{{ if or (include "fencelock.hasOwnCa" .) (include "fencelock.hasDocument" .) }}pre-install,{{ end }}pre-upgrade
{{- end }}

{{- define "fencelock.accountMetadata" -}}
name: {{ include "fencelock.name" . }}-jobs
{{ include "fencelock.earlyMetadata" . }}
  helm.sh/hook: {{ include "fencelock.checkHooks" . }},pre-rollback,post-install,post-upgrade,post-rollback
  helm.sh/hook-weight: "-1"
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  argocd.argoproj.io/hook: PreSync
  argocd.argoproj.io/sync-wave: "-1"
  argocd.argoproj.io/hook-delete-policy: BeforeHookCreation
{{- end -}}

apiVersion: v1
kind: ServiceAccount
metadata: {{- include "fencelock.accountMetadata" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "fencelock.accountMetadata" . | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ quote $name }}]
    verbs: [get, delete]
  - apiGroups: [apps]
    resources: [controllerrevisions]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    resourceNames: [{{ range list 1 2 3 4 5 }}"{{ $name }}-{{ . }}", {{ end }}]
    verbs: [get, patch, delete]
  - apiGroups: [""]
    resources: [pods/eviction]
    resourceNames: [{{ range list 1 2 3 4 5 }}"{{ $name }}-{{ . }}", {{ end }}]
    verbs: [create]
  - apiGroups: [discovery.k8s.io] # They have the zones of the pods.
    resources: [endpointslices]
    verbs: [list]
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ $name }}-scout]
    verbs: [patch]
  - apiGroups: [""]
    resources: [pods]
    resourceNames: [{{ $name }}-scout-0]
    verbs: [get]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames: [{{ range list 1 2 3 4 5 }}data-{{ $name }}-{{ . }}, {{ end }}{{ $name }}-backups]
    verbs: [get, patch]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ $name }}-cluster]
    verbs: [get, patch]
  - apiGroups: [""] # Kubernetes cannot limit this verb to names.
    resources: [configmaps, persistentvolumeclaims{{ if $hasOwnCa }}, secrets{{ end }}]
    verbs: [create]
  {{- range include "fencelock.objects" . | splitList " " }}
  {{- $parts := splitList ":" . }}
  - apiGroups: [{{ first $parts | dir | trimSuffix "." | quote }}]
    resources: [{{ last $parts | dir }}]
    resourceNames: [{{ last $parts | base | quote }}]
    verbs: [get]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "fencelock.accountMetadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-jobs}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-jobs}
{{- /* Helm rolls back with the Jobs of the earlier revision, which would repeat a restore that had failed. So a revision
       with a restore has a second pair of Jobs for rollbacks, which restore nothing. Argo CD ignores such hooks,
       and Kustomize leaves out what is marked as local. */}}
{{- range $jobName := $restore.cluster | empty | ternary (list "check" "apply") (list "check" "apply" "recheck" "reapply") }}
{{- $job := trimPrefix "re" $jobName }}
{{- $isCheck := eq $job "check" }}
{{- $isForRollback := ne $job $jobName }}
{{- $restoredCluster := and (not $isForRollback) $restore.cluster }}
{{- $restores := and (not $isCheck) $restoredCluster }}
{{- $rollbackHook := $isCheck | ternary "pre-rollback" "post-rollback" }}
{{- $alsoRollback := $restore.cluster | empty | ternary (print "," $rollbackHook) "" }}
{{- $kind := dict }}
{{- include "fencelock.kind" (dict "into" $kind "root" $ "component" $job) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $jobName }}
  {{- if $isForRollback }}
  {{- include "fencelock.metadata" (list $ (dict "helm.sh/hook" $rollbackHook "config.kubernetes.io/local-config" "true")) | nindent 2 }}
  {{- else if $isCheck }}
  {{- include "fencelock.earlyMetadata" $ | nindent 2 }}
    helm.sh/hook: {{ include "fencelock.checkHooks" $ }}{{ $alsoRollback }}
    argocd.argoproj.io/hook: PreSync
  {{- else }}
  {{- include "fencelock.metadata" (list $ (dict "helm.sh/hook" (print "post-install,post-upgrade" $alsoRollback))) | nindent 2 }}
    argocd.argoproj.io/hook: Sync # PostSync would wait for pods that only this Job makes ready.
  {{- end }}
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-failed
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation
spec:
  backoffLimit: 0
  podFailurePolicy: # A drain may evict the Job's pod. The next one continues the change.
    rules:
      - action: Ignore
        onPodConditions: [{type: DisruptionTarget, status: "True"}]
  ttlSecondsAfterFinished: 3600
  template:
    metadata: {{- include "fencelock.podMetadata" $kind | nindent 6 }}
    spec:
      {{- include "fencelock.pod" $kind | nindent 6 }}
        {{- if $restores }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ include "fencelock.backupClaim" $ }}}
        - name: data
          emptyDir: {}
        {{- end }}
        {{- if and $isCheck $hasOwnCa }}
        - name: new-ca
          emptyDir: {medium: Memory}
        {{- end }}
      restartPolicy: Never
      containers:
        - name: {{ $job }}
          command:
            - /usr/bin/fencelock
            - kubernetes
            - {{ $job }}
            - --release={{ $name }}
            - --revision={{ include "fencelock.revision" $ }}
            - --nodes={{ $.Values.nodes }}
            {{- if not (or $isCheck $.Values.topologySpreadConstraints) }}
            - --check-zones
            {{- end }}
            {{- if and $isCheck $.Values.tls.issuer }}
            - --cert-manager
            {{- end }}
            {{- if $hasOwnCa }}
            - --own-ca=/var/lib/fencelock-ca/certs
            {{- end }}
            - {{ print "--wait=" ($.Values.nodeTimeout | required "nodeTimeout has no value: set it, or use --reset-then-reuse-values instead of --reuse-values") | quote }}
            - {{ print "--volume-size=" $.Values.storage.size | quote }}
            - {{ print "--storage-class=" ($.Values.storage.class | default "") | quote }}
            {{- if and $backup.schedule (not $backup.claim) }}
            - {{ print "--backup-size=" ($backup.size | required "backup.size has no value: set it, or use --reset-then-reuse-values instead of --reuse-values") | quote }}
            {{- end }}
            {{- with $restoredCluster }}
            - --restore-cluster={{ . }}
            - {{ print "--restore-from=/backups/" ($restore.file | default "") | quote }}
            {{- range $restore.options }}
            - {{ print "--restore-option=" . | quote }}
            {{- end }}
            {{- end }}
            - "--"
          args: {{- include "fencelock.options" $ | trim | nindent 12 }}
          {{- include "fencelock.container" $kind | nindent 10 }}
            {{- if $restores }}
            - {name: backups, mountPath: /backups, readOnly: true}
            - {name: data, mountPath: /var/lib/fencelock}
            {{- end }}
            {{- if and $isCheck $hasOwnCa }}
            - {name: new-ca, mountPath: /var/lib/fencelock-ca}
            {{- end }}
          env:
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            {{- with include "fencelock.toolAdmin" $ | trim }}{{ nindent 12 . }}{{ end }}
            {{- with include "fencelock.extraEnv" $kind }}{{ nindent 12 . }}{{ end }}
{{- end }}
