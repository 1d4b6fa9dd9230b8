{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "jeroboam.name" . }}
  labels: {{- include "jeroboam.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "jeroboam.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9511}]
    {{- if include "jeroboam.autoscaler" . }}
    - ports: [{port: 9514}]
    {{- end }}
    - ports: [{port: 9512}, {port: 9513}]
      from:
        - podSelector:
            matchLabels: {{- include "jeroboam.selector" . | nindent 14 }}
{{- end }}
