{{/* The parts of a pod that the members and the maintenance Job share. */}}
{{- define "jeroboam.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "jeroboam.volumes" -}}
- name: config
  secret: {secretName: {{ include "jeroboam.name" . }}-config, defaultMode: 0440}
- name: pki
  secret: {secretName: {{ include "jeroboam.pkiSecret" . | quote }}, defaultMode: 0440}
{{- with include "jeroboam.tokensSecret" . }}
- name: tokens
  secret: {secretName: {{ quote . }}, defaultMode: 0440, items: [{key: tokens.toml, path: tokens.toml}]}
{{- end }}
{{- with .Values.tls.existingSecret }}
- name: tls
  secret: {secretName: {{ quote . }}, defaultMode: 0440}
{{- end }}
- name: tmp
  emptyDir: {}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Takes the chart's context as .root, and the source of the member's name as .name. */}}
{{- define "jeroboam.container" -}}
{{- $name := .name -}}
{{- with .root -}}
name: jeroboam
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
resources: {{- toYaml .Values.resources | nindent 2 }}
env:
  - name: POD_NAME
    {{- toYaml $name | nindent 4 }}
  - {name: JEROBOAM_CONFIG, value: /etc/jeroboam/config/jeroboam.toml}
  - {name: JEROBOAM__API__ADVERTISE, value: "$(POD_NAME).{{ include "jeroboam.domain" . }}:9511"}
  - {name: JEROBOAM__PEER__ADVERTISE, value: "$(POD_NAME).{{ include "jeroboam.domain" . }}:9512"}
  {{- with .Values.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
volumeMounts:
  - {name: data, mountPath: /var/lib/jeroboam}
  - {name: tmp, mountPath: /tmp}
  - {name: config, mountPath: /etc/jeroboam/config, readOnly: true}
  - {name: pki, mountPath: /etc/jeroboam/pki, readOnly: true}
  {{- if include "jeroboam.tokensSecret" . }}
  - {name: tokens, mountPath: /etc/jeroboam/tokens, readOnly: true}
  {{- end }}
  {{- if .Values.tls.existingSecret }}
  - {name: tls, mountPath: /etc/jeroboam/tls, readOnly: true}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
{{- end }}
