apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "fencelock.labels" . | nindent 4 }}
  {{- with include "fencelock.wasFormed" . }}
  annotations:
    fencelock/was-formed: {{ quote . }}
  {{- end }}
spec:
  replicas: {{ .Values.nodes }}
  serviceName: {{ .Release.Name }}-nodes
  podManagementPolicy: Parallel # A node is ready only when others run. Updates still go one by one.
  ordinals:
    start: 1
  selector:
    matchLabels: {{- include "fencelock.labels" . | nindent 6 }}
      app.kubernetes.io/component: node
  template:
    metadata:
      labels: {{- include "fencelock.labels" . | nindent 8 }}
        app.kubernetes.io/component: node
    spec:
      {{- include "fencelock.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor # Do not count machines that accept no pods.
          labelSelector:
            matchLabels: {{- include "fencelock.labels" $ | nindent 14 }}
              app.kubernetes.io/component: node
        {{- end }}
      containers:
        - {{- include "fencelock.container" . | nindent 10 }}
            - name: data
              mountPath: /var/lib/fencelock
          env:
            - name: FENCELOCK_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: FENCELOCK_ZONE # Empty before Kubernetes 1.35.
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: FENCELOCK_HTTP_HOST # With those of "config": an argument would replace this list.
              value: {{ .Release.Name }},{{ .Release.Name }}.$(NAMESPACE),{{ .Release.Name }}.$(NAMESPACE).svc
                {{- range pick (.Values.config | default dict) "http_host" "http-host" }},{{ . }}{{ end }}
            # For the tool: kubectl exec fencelock-1 -- fencelock status
            - name: FENCELOCK_ENDPOINTS
              value: localhost:3362
            {{- if include "fencelock.tlsSecret" . }}
            - name: FENCELOCK_CA
              value: /etc/fencelock/ca.crt
            - name: FENCELOCK_CERT
              value: /etc/fencelock/tls.crt
            - name: FENCELOCK_KEY
              value: /etc/fencelock/tls.key
            {{- end }}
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
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.class }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
---
# The names of the nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "fencelock.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "fencelock.labels" . | nindent 4 }}
    app.kubernetes.io/component: node
  ports:
    - name: nodes
      port: 3363
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "fencelock.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "fencelock.labels" . | nindent 6 }}
      app.kubernetes.io/component: node
---
# Only nodes, and the Job that forms the cluster, reach the port for nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "fencelock.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "fencelock.labels" . | nindent 6 }}
      app.kubernetes.io/component: node
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: grpc
        - port: http
    - ports:
        - port: nodes
      from:
        - podSelector:
            matchLabels: {{- include "fencelock.labels" . | nindent 14 }}
