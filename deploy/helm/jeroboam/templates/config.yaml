apiVersion: v1
kind: Secret
metadata:
  name: {{ include "jeroboam.name" . }}-config
  labels: {{- include "jeroboam.labels" . | nindent 4 }}
data:
  jeroboam.toml: {{ include "jeroboam.config" . | b64enc }}
