{{- if .Values.broker.enabled }}
{{- $name := include "antiphon.brokerName" . -}}
{{- $broker := .Values.broker -}}
{{- if not (or $broker.tls.serverSecret (include "antiphon.certManager" .)) -}}
{{- fail "broker.tls.serverSecret: required with broker.enabled if cert-manager issues no certificates" -}}
{{- end -}}
{{- $secret := default (printf "%s-tls" $name) $broker.tls.serverSecret -}}
# Plain nats-servers for trials: a cluster with TLS everywhere, without permissions, JetStream and
# storage.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "antiphon.brokerLabels" . | nindent 4 }}
data:
  nats.conf: |
    server_name: $POD_NAME
    port: 4222
    http: 8222
    pid_file: /run/nats/nats.pid
    max_pending: {{ $broker.maxPending }}
    max_payload: {{ $broker.maxPayload }}
    # A frozen gateway keeps its share of the queue group until it misses its pings.
    ping_interval: "5s"
    ping_max: 2
    lame_duck_grace_period: "5s"
    lame_duck_duration: "30s"
    tls {
      cert_file: /etc/nats/tls/tls.crt
      key_file: /etc/nats/tls/tls.key
      ca_file: /etc/nats/tls/ca.crt
      verify: true
      timeout: 5
    }
    cluster {
      name: {{ printf "%s-%s" (include "antiphon.fabric" .) .Values.region }}
      port: 6222
      routes: [
        {{- range splitList "\n" (include "antiphon.brokerHosts" . | trim) }}
        nats-route://{{ . }}:6222
        {{- end }}
      ]
      tls {
        cert_file: /etc/nats/tls/tls.crt
        key_file: /etc/nats/tls/tls.key
        ca_file: /etc/nats/tls/ca.crt
        verify: true
        timeout: 5
      }
    }
  broker.sh: |
    {{- .Files.Get "files/broker.sh" | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "antiphon.brokerLabels" . | nindent 4 }}
spec:
  clusterIP: None
  # Servers have to find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{- include "antiphon.brokerSelector" . | nindent 4 }}
  ports:
    - {name: clients, port: 4222, targetPort: clients}
    - {name: routes, port: 6222, targetPort: routes}
    - {name: monitor, port: 8222, targetPort: monitor}
---
# The Service to which nodes and clients connect.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-clients
  labels: {{- include "antiphon.brokerLabels" . | nindent 4 }}
  {{- with $broker.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $broker.service.type }}
  selector: {{- include "antiphon.brokerSelector" . | nindent 4 }}
  ports:
    - {name: clients, port: 4222, targetPort: clients}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "antiphon.brokerLabels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "antiphon.brokerSelector" . | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "antiphon.brokerLabels" . | nindent 4 }}
spec:
  replicas: {{ $broker.replicas }}
  serviceName: {{ $name }}
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "antiphon.brokerSelector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "antiphon.brokerLabels" . | nindent 8 }}
      annotations:
        checksum/values: {{ $broker | toJson | sha256sum | quote }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "antiphon.brokerSelector" . | nindent 20 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{- include "antiphon.brokerSelector" . | nindent 14 }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "antiphon.brokerSelector" . | nindent 14 }}
      containers:
        - name: nats
          image: {{ $broker.image | quote }}
          command: [sh, /etc/nats/config/broker.sh]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- with include "antiphon.brokerGoLimit" . }}
            - name: GOMEMLIMIT
              value: {{ . | quote }}
            {{- end }}
          ports:
            - {name: clients, containerPort: 4222}
            - {name: routes, containerPort: 6222}
            - {name: monitor, containerPort: 8222}
          startupProbe:
            httpGet: {path: /healthz, port: monitor}
            periodSeconds: 2
            failureThreshold: 30
          readinessProbe:
            httpGet: {path: "/healthz?js-enabled-only=true", port: monitor}
            periodSeconds: 5
          livenessProbe:
            httpGet: {path: "/healthz?js-server-only=true", port: monitor}
            periodSeconds: 10
            failureThreshold: 6
          # Before this server stops, it sends its clients to the other servers. SIGTERM follows the
          # hook at once, and stops a busy server without notice if it has not begun lame duck mode yet.
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, "nats-server --signal ldm=/run/nats/nats.pid && sleep 3"]
          resources: {{- toYaml $broker.resources | nindent 12 }}
          securityContext: {{- include "antiphon.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/nats/config, readOnly: true}
            - {name: tls, mountPath: /etc/nats/tls, readOnly: true}
            - {name: run, mountPath: /run/nats}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}
        - name: tls
          secret:
            secretName: {{ $secret | quote }}
            defaultMode: 0440
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "antiphon.brokerLabels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "antiphon.brokerSelector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    # Nodes and clients connect from anywhere. The broker accepts them by their certificates.
    - ports:
        - port: clients
    - ports:
        - port: routes
      from:
        - podSelector:
            matchLabels: {{- include "antiphon.brokerSelector" . | nindent 14 }}
    # The monitoring port has no TLS, so it is open only to gateways and to readers of metrics.
    - ports:
        - port: monitor
      from:
        - podSelector:
            matchLabels: {{- include "antiphon.selector" . | nindent 14 }}
        {{- with .Values.networkPolicy.metricsSources }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
    - ports:
        - port: 6222
      to:
        - podSelector:
            matchLabels: {{- include "antiphon.brokerSelector" . | nindent 14 }}
{{- end }}
{{- if include "antiphon.certManager" . }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  labels: {{- include "antiphon.brokerLabels" . | nindent 4 }}
spec:
  secretName: {{ $secret }}
  {{- include "antiphon.certificateSpec" (dict "root" . "commonName" .Values.certificates.commonName) | nindent 2 }}
  dnsNames:
    {{- range include "antiphon.brokerDnsNames" . | fromJsonArray }}
    - {{ . | quote }}
    {{- end }}
{{- end }}
{{- end }}
