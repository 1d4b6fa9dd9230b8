{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "jeroboam.name" . }}
  labels: {{- merge (include "jeroboam.labels" . | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  # Both Services lead to every pod; selecting one avoids scraping each twice.
  selector:
    matchLabels:
      {{- include "jeroboam.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: api
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      # The alert rules expect one job per Raft group, with "jeroboam" in its name.
      relabelings:
        - {action: replace, targetLabel: job, replacement: "jeroboam/{{ .Release.Namespace }}/{{ .Release.Name }}"}
      {{- if .Values.tls.existingSecret }}
      scheme: https
      tlsConfig: {{- toYaml .Values.serviceMonitor.tlsConfig | nindent 8 }}
      {{- end }}
{{- end }}
