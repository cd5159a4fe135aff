{{- $node := dict "revision" (include "fencelock.revision" .) }}
{{- include "fencelock.kind" (dict "into" $node "root" . "component" "node") -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "fencelock.name" . | quote }}
  {{- include "fencelock.metadata" (list . (dict "fencelock/objects" (include "fencelock.objects" .))) | nindent 2 }}
spec:
  replicas: {{ .Values.nodes }}
  serviceName: {{ include "fencelock.name" . }}-nodes
  podManagementPolicy: Parallel # A node is ready only when others run.
  updateStrategy: # The Job "apply" restarts the pods: Kubernetes would stop one while another is down.
    type: OnDelete
  ordinals:
    start: 1
  selector:
    matchLabels: {{- include "fencelock.selector" . | nindent 6 }}
      app.kubernetes.io/component: node
  template:
    metadata: {{- include "fencelock.podMetadata" $node | nindent 6 }}
    spec: {{- include "fencelock.nodePod" $node | nindent 6 }}
  volumeClaimTemplates:
    - apiVersion: v1 # Kubernetes adds these two, which Argo CD would report as a difference.
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.class }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.storage.size }}
---
# The names of the nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "fencelock.name" . }}-nodes
  {{- include "fencelock.metadata" (list .) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "fencelock.selector" . | nindent 4 }}
    app.kubernetes.io/component: node
  ports:
    - name: nodes
      port: 3363
      appProtocol: tcp
    # The Jobs connect to single pods, which a mesh allows only for the ports of a headless Service.
    {{- include "fencelock.clientPort" (dict "root" . "name" "grpc" "port" 3362) | nindent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "fencelock.name" . | quote }}
  {{- include "fencelock.metadata" (list .) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "fencelock.selector" . | nindent 6 }}
      app.kubernetes.io/component: node
