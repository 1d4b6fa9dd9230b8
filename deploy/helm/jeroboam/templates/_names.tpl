{{/* The prefix of all object names. It is short enough for the suffixes that the chart and the controllers add. */}}
{{- define "jeroboam.name" -}}
{{- $name := contains .Chart.Name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{/* The domain of the pods' names. */}}
{{- define "jeroboam.domain" -}}
{{ include "jeroboam.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "jeroboam.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "jeroboam.labels" -}}
{{ include "jeroboam.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "jeroboam.pkiSecret" -}}
{{ .Values.pki.existingSecret | default (printf "%s-pki" (include "jeroboam.name" .)) }}
{{- end }}

{{/* Empty with Keystone. */}}
{{- define "jeroboam.tokensSecret" -}}
{{- if not (dig "keystone" "auth_url" "" .Values.config) -}}
{{ .Values.tokens.existingSecret | default (printf "%s-tokens" (include "jeroboam.name" .)) }}
{{- else if .Values.tokens.existingSecret -}}
{{ fail "tokens.existingSecret and config.keystone.auth_url exclude each other" }}
{{- end -}}
{{- end }}
