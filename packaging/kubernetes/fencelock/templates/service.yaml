{{- $service := .Values.service | default dict -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "fencelock.name" . | quote }}
  {{- include "fencelock.metadata" (list . $service.annotations) | nindent 2 }}
spec:
  {{- with $service.type }}
  type: {{ . }}
  {{- end }}
  {{- with $service.trafficDistribution }}
  trafficDistribution: {{ quote . }}
  {{- end }}
  selector: {{- include "fencelock.selector" . | nindent 4 }}
    app.kubernetes.io/component: node
  ports:
    {{- include "fencelock.clientPort" (dict "root" . "name" "grpc" "port" 3362) | nindent 4 }}
    {{- include "fencelock.clientPort" (dict "root" . "name" "http" "port" 3364) | nindent 4 }}
{{- if .Values.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "fencelock.name" . | quote }}
  {{- include "fencelock.metadata" (list .) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "fencelock.selector" . | nindent 6 }}
  endpoints:
    - port: http
      {{- with include "fencelock.tlsSecret" . }}
      scheme: https
      tlsConfig:
        serverName: {{ include "fencelock.name" $ | quote }}
        ca:
          secret:
            name: {{ quote . }}
            key: ca.crt
      {{- end }}
      {{- with .Values.accessSecret | default (and (include "fencelock.hasDocument" .) (print (include "fencelock.name" .) "-prometheus")) }}
      authorization:
        credentials:
          name: {{ quote . }}
          key: prometheus
      {{- end }}
{{- end }}
