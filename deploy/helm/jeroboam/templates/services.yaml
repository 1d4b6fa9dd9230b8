apiVersion: v1
kind: Service
metadata:
  name: {{ include "jeroboam.name" . }}
  labels: {{- include "jeroboam.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "jeroboam.selector" . | nindent 4 }}
  ports:
    - {name: api, port: {{ .Values.service.port }}, targetPort: api}
    {{- if include "jeroboam.autoscaler" . }}
    - {name: autoscaler, port: {{ .Values.service.autoscalerPort | default 9514 }}, targetPort: autoscaler}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "jeroboam.name" . }}-peers
  labels:
    {{- include "jeroboam.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # Members must find each other to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "jeroboam.selector" . | nindent 4 }}
  ports:
    - {name: api, port: 9511, targetPort: api}
    - {name: raft, port: 9512, targetPort: raft}
    - {name: discovery, port: 9513, targetPort: discovery}
