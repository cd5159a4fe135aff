{{- with .Values.tls.issuer }}
{{- if eq (include "fencelock.tlsSecret" $) (include "fencelock.ownCaSecret" $) }}
{{- fail (printf "cert-manager would overwrite the chart's CA in the Secret %s: remove tls.secret, or choose another name" $.Values.tls.secret) }}
{{- end }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "fencelock.name" $ | quote }}
  {{- include "fencelock.metadata" (list $) | nindent 2 }}
spec:
  secretName: {{ include "fencelock.tlsSecret" $ | quote }}
  issuerRef: {{- toYaml . | nindent 4 }}
  usages: [digital signature, server auth, client auth]
  dnsNames:
    - {{ include "fencelock.name" $ | quote }}
    - "{{ include "fencelock.name" $ }}.{{ $.Release.Namespace }}"
    - {{ include "fencelock.name" $ }}.{{ $.Release.Namespace }}.svc
    - {{ include "fencelock.name" $ }}.{{ $.Release.Namespace }}.svc.cluster.local
    - localhost
  ipAddresses: [127.0.0.1] # for kubectl port-forward
{{- end }}
