{{- /* How a release is secured. The values alone decide, because a template cannot tell a new release from an old one.
       The Job "check" refuses these defaults for a cluster that was formed without them. */}}

{{- /* The value of an option in "config", as lower-case text. Takes a list of the root and the option's name. */}}
{{- define "fencelock.setting" -}}
{{- range $option, $value := (first .).Values.config | default dict }}
{{- if eq (replace "-" "_" $option) (last $) }}{{ toString $value | trim | lower }}{{ end }}
{{- end }}
{{- end }}

{{- /* Not empty if that option is a flag that is turned on. */}}
{{- define "fencelock.flag" -}}
{{- if has (include "fencelock.setting" .) (list "yes" "true" "on" "1") }}yes{{ end }}
{{- end }}

{{- /* Not empty if the nodes' certificate comes from the chart's own CA. */}}
{{- define "fencelock.hasOwnCa" -}}
{{- if not (or .Values.tls.secret .Values.tls.issuer (include "fencelock.flag" (list . "trusted_network"))) }}yes{{ end }}
{{- end }}

{{- /* The Job "check" creates a Secret of this name: see kube_ca.h. */}}
{{- define "fencelock.ownCaSecret" -}}
{{ include "fencelock.name" . }}-node-ca
{{- end }}

{{- /* Empty without TLS. */}}
{{- define "fencelock.tlsSecret" -}}
{{- if .Values.tls.secret }}{{ .Values.tls.secret }}
{{- else if .Values.tls.issuer }}{{ include "fencelock.name" . }}-tls
{{- else if include "fencelock.hasOwnCa" . }}{{ include "fencelock.ownCaSecret" . }}
{{- end }}
{{- end }}

{{- define "fencelock.requiresCertificates" -}}
{{- if eq (include "fencelock.setting" (list . "tls_client_certs")) "require" }}yes{{ end }}
{{- end }}

{{- /* Not empty if the nodes take their rules from the cluster's access document. */}}
{{- define "fencelock.hasDocument" -}}
{{- $isNamed := has "cluster" (list .Values.access (include "fencelock.setting" (list . "rules"))) }}
{{- $needsNone := or (include "fencelock.flag" (list . "trusted_network")) (include "fencelock.requiresCertificates" .) }}
{{- if or $isNamed (not $needsNone) }}yes{{ end }}
{{- end }}

{{- /* Fails if the values still configure access outside the document. fencelockd refuses these options too, but
       Kustomize runs the Job "check" only after it has applied the manifests. */}}
{{- define "fencelock.refuseRemovedValues" -}}
{{- $rules := include "fencelock.setting" (list . "rules") }}
{{- $removed := list }}
{{- if and .Values.accessSecret (not (has "cluster" (list .Values.access $rules))) }}
{{- $removed = append $removed "the rules and credentials in accessSecret" }}
{{- end }}
{{- if not (has $rules (list "" "cluster")) }}
{{- $removed = append $removed "the file in config.rules" }}
{{- end }}
{{- range list "credentials" "identity_acquires" "client_acquires" "client_queries" "client_sessions" "client_holds" "client_waits" }}
{{- if include "fencelock.setting" (list $ .) }}{{ $removed = append $removed (print "config." .) }}{{ end }}
{{- end }}
{{- if $removed }}
{{- fail (printf (print "the nodes no longer read %s: the access document has all rules, secrets and limits for clients. "
    "While 0.13.0 still runs, run \"kubectl -n %s exec %s-1 -- fencelock access import\", as in \"From files to the access "
    "document\" in docs/operations/kubernetes.md. Then set \"access: cluster\", remove those values, and repeat this "
    "command. Keep accessSecret only for adminKey or Prometheus. For a new release, "
    "remove the values, and use \"fencelock team\"") (join ", " $removed) .Release.Namespace (include "fencelock.name" .)) }}
{{- end }}
{{- end }}
