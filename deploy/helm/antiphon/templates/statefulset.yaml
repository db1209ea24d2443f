{{- $name := include "antiphon.fullname" . -}}
{{- $waits := include "antiphon.waits" . -}}
{{- /* True if the user mounts a volume of their own for the gateway's state. */}}
{{- $state := include "antiphon.userMounts" (dict "root" . "path" "/var/lib/antiphon") -}}
{{- $persists := include "antiphon.persists" . -}}
{{- $vault := include "antiphon.asksVault" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "antiphon.labels" . | nindent 4 }}
spec:
  replicas: {{ sub (int .Values.replicas) (int .Values.stopped) | max 0 }}
  serviceName: {{ $name }}
  podManagementPolicy: Parallel
  minReadySeconds: 5
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels: {{- include "antiphon.selector" . | nindent 6 }}
  {{- if $persists }}
  volumeClaimTemplates: {{- include "antiphon.claim" . | nindent 4 }}
  {{- end }}
  template:
    metadata:
      labels:
        {{- include "antiphon.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        {{- range $ordinal := until (int .Values.replicas) }}
        checksum/config-{{ $ordinal }}: {{ include "antiphon.config" (dict "root" $ "ordinal" $ordinal) | sha256sum | quote }}
        {{- end }}
        {{- with .Values.policy }}
        checksum/policy: {{ sha256sum . | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "antiphon.serviceAccount" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . | quote }}
        {{- end }}
      {{- end }}
      # The time for the drain, and to stop after it.
      terminationGracePeriodSeconds: {{ add (include "antiphon.seconds" .Values.drainGrace) 15 }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "antiphon.selector" . | nindent 20 }}
        {{- end }}
      topologySpreadConstraints:
        {{- if .Values.topologySpreadConstraints }}
        {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
        {{- else }}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{- include "antiphon.selector" . | nindent 14 }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "antiphon.selector" . | nindent 14 }}
        {{- end }}
      {{- if $waits }}
      initContainers:
        {{- include "antiphon.waitContainer" . | nindent 8 }}
      {{- end }}
      containers:
        - name: gateway
          image: {{ include "antiphon.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - {{ .Values.image.binary }}
            - gateway
            - run
            - --config
            - /etc/antiphon/{{ ternary "written" "config" (eq $waits "true") }}/$(POD_NAME).toml
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # The advice of `antiphon check` then names the chart's values.
            - {name: ANTIPHON_MANAGED_BY, value: helm}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: link
              containerPort: {{ .Values.link.port }}
            - name: http
              containerPort: {{ .Values.http.port }}
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            timeoutSeconds: 6
            {{- if $vault }}
            # The first certificate may have to wait for Vault, and a restart would not help.
            failureThreshold: 900
            {{- else }}
            failureThreshold: 30
            {{- end }}
          # Succeeds exactly while the gateway takes messages.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 6
            failureThreshold: 2
          # The main loop answers this probe. While it hangs, the gateway keeps receiving its share of
          # the region's requests, and loses them. So it is replaced within 15 seconds. It would not
          # drain, so it gets little time to stop. On a busy machine, the loop may take seconds to
          # answer, but hardly twice in a row.
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2
            terminationGracePeriodSeconds: 2
          lifecycle:
            preStop:
              exec:
                command: [{{ .Values.image.binary }}, drain]
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "antiphon.containerSecurity" . | nindent 12 }}
          volumeMounts:
            # No subPath anywhere: its files never change, so renewed certificates would not arrive.
            - {name: config, mountPath: /etc/antiphon/config, readOnly: true}
            - {name: tls, mountPath: /etc/antiphon/tls, readOnly: {{ not $vault }}}
            - {name: run, mountPath: /run/antiphon}
            {{- if not $state }}
            - {name: state, mountPath: /var/lib/antiphon}
            {{- end }}
            {{- if and $persists (not (include "antiphon.userMounts" (dict "root" . "path" "/var/log/antiphon"))) }}
            # The same volume again, so that the audit log has the path that it has on other machines.
            - {name: state, mountPath: /var/log/antiphon}
            {{- end }}
            {{- if or .Values.certificates.trust.configMap .Values.certificates.trust.secret }}
            - {name: trust, mountPath: /etc/antiphon/trust, readOnly: true}
            {{- end }}
            {{- if .Values.certificates.crl.configMap }}
            - {name: crl, mountPath: /etc/antiphon/crl, readOnly: true}
            {{- end }}
            {{- if $vault }}
            - {name: vault, mountPath: /etc/antiphon/vault, readOnly: true}
            {{- if include "antiphon.vaultCa" . }}
            - {name: vault-ca, mountPath: /etc/antiphon/vault-ca, readOnly: true}
            {{- end }}
            {{- end }}
            {{- if .Values.broker.tls.existingSecret }}
            - {name: broker-tls, mountPath: /etc/antiphon/broker-tls, readOnly: true}
            {{- end }}
            {{- if .Values.broker.auth.existingSecret }}
            - {name: broker-auth, mountPath: /etc/antiphon/broker-auth, readOnly: true}
            {{- end }}
            {{- if include "antiphon.vouchSecret" . }}
            - {name: vouch, mountPath: /etc/antiphon/vouch, readOnly: true}
            {{- end }}
            {{- if .Values.regionList.content }}
            - {name: regions, mountPath: /etc/antiphon/regions, readOnly: true}
            {{- end }}
            {{- if .Values.policy }}
            - {name: policy, mountPath: /etc/antiphon/policy, readOnly: true}
            {{- end }}
            {{- if $waits }}
            - {name: written, mountPath: /etc/antiphon/written, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ $name }}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        {{- if not (or $state $persists) }}
        # The lists of nodes and regions, and halts. A new pod copies them from other gateways.
        - name: state
          emptyDir: {sizeLimit: 64Mi}
        {{- end }}
        {{- include "antiphon.tlsVolume" . | nindent 8 }}
        {{- if .Values.certificates.trust.configMap }}
        - name: trust
          configMap:
            name: {{ .Values.certificates.trust.configMap | quote }}
            items: [{key: {{ .Values.certificates.trust.key | quote }}, path: ca.crt}]
        {{- else if .Values.certificates.trust.secret }}
        - name: trust
          secret:
            secretName: {{ .Values.certificates.trust.secret | quote }}
            items: [{key: {{ .Values.certificates.trust.key | quote }}, path: ca.crt}]
        {{- end }}
        {{- if .Values.certificates.crl.configMap }}
        - name: crl
          configMap:
            name: {{ .Values.certificates.crl.configMap | quote }}
            items: [{key: {{ .Values.certificates.crl.key | quote }}, path: crl.pem}]
        {{- end }}
        {{- if $vault }}
        {{- include "antiphon.vaultVolumes" . | nindent 8 }}
        {{- end }}
        {{- with include "antiphon.vouchSecret" . }}
        - name: vouch
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.broker.tls.existingSecret }}
        - name: broker-tls
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.broker.auth.existingSecret }}
        - name: broker-auth
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
        {{- end }}
        {{- if .Values.regionList.content }}
        - name: regions
          configMap:
            name: {{ $name }}-regions
        {{- end }}
        {{- if .Values.policy }}
        - name: policy
          configMap:
            name: {{ $name }}-policy
        {{- end }}
        {{- if $waits }}
        {{- include "antiphon.waitVolumes" . | nindent 8 }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
