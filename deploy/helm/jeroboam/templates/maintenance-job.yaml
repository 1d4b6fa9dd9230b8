{{- if .Values.maintenance.args }}
{{- if ge (int .Values.maintenance.ordinal) (int .Values.replicas) }}
{{- fail "maintenance.ordinal must be less than replicas" }}
{{- end }}
{{- $pod := printf "%s-%d" (include "jeroboam.name" .) (int .Values.maintenance.ordinal) -}}
apiVersion: batch/v1
kind: Job
metadata:
  # A Job cannot be changed, so each revision has its own.
  name: {{ include "jeroboam.name" . }}-maintenance-{{ .Release.Revision }}
  labels: {{- include "jeroboam.labels" . | nindent 4 }}
spec:
  # The data directory stays locked until its member has stopped.
  backoffLimit: 3
  template:
    metadata:
      # Not the members' labels, which the Services select.
      labels:
        app.kubernetes.io/name: {{ .Chart.Name }}-maintenance
        app.kubernetes.io/instance: {{ .Release.Name | quote }}
    spec:
      {{- include "jeroboam.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - args: {{ toJson .Values.maintenance.args }}
          {{- include "jeroboam.container" (dict "root" . "name" (dict "value" $pod)) | nindent 10 }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-{{ $pod }}}
        {{- include "jeroboam.volumes" . | nindent 8 }}
{{- end }}
