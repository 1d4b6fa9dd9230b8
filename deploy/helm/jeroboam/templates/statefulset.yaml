{{- $scheme := empty .Values.tls.existingSecret | ternary "HTTP" "HTTPS" }}
{{- $selector := include "jeroboam.selector" . | fromYaml }}
{{- $perNode := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $selector) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "jeroboam.name" . }}
  labels: {{- include "jeroboam.labels" . | nindent 4 }}
spec:
  replicas: {{ empty .Values.maintenance.args | ternary .Values.replicas 0 }}
  serviceName: {{ include "jeroboam.name" . }}-peers
  # No member is ready before a quorum runs, so starting them in order would deadlock.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "jeroboam.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        checksum/config: {{ include "jeroboam.config" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "jeroboam.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{- toYaml . | nindent 10 }}
        {{- end }}
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: {{- list $perNode | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: {{- list (dict "weight" 100 "podAffinityTerm" $perNode) | toYaml | nindent 12 }}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- toYaml $selector | nindent 14 }}
      containers:
        - args: [server]
          {{- $name := dict "valueFrom" (dict "fieldRef" (dict "fieldPath" "metadata.name")) }}
          {{- include "jeroboam.container" (dict "root" . "name" $name) | nindent 10 }}
          ports:
            - {name: api, containerPort: 9511}
            - {name: raft, containerPort: 9512}
            - {name: discovery, containerPort: 9513}
            {{- if include "jeroboam.autoscaler" . }}
            - {name: autoscaler, containerPort: 9514}
            {{- end }}
          # A pod with an empty volume serves nothing until a quorum admits it, and a restart cannot speed that up. So this probe
          # only holds back the liveness probe, and in effect never gives up. A start that fails ends the process by itself.
          startupProbe:
            httpGet: {path: /livez, port: api, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 100000000
          # /livez does not depend on the quorum.
          livenessProbe:
            httpGet: {path: /livez, port: api, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
      volumes: {{- include "jeroboam.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
