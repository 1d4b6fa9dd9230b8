{{/* Copies the nested map .from into .into, under dotted keys. */}}
{{- define "jeroboam.flatten" -}}
{{- range $name, $value := .from -}}
{{- $key := printf "%s%s" $.prefix $name -}}
{{- if not (regexMatch "^[a-z0-9_]+$" $name) -}}
{{- fail (printf "config: %q is not a configuration key; write sections as nested maps" $key) -}}
{{- else if kindIs "map" $value -}}
{{- include "jeroboam.flatten" (dict "from" $value "into" $.into "prefix" (printf "%s." $key)) -}}
{{- else if not (kindIs "invalid" $value) -}}
{{- $_ := set $.into $key $value -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The address at which clusters reach the autoscaler's port; empty if the members do not serve it. */}}
{{- define "jeroboam.autoscaler" -}}
{{- dig "autoscaler" "advertise" "" .Values.config | default "" -}}
{{- end }}

{{/* jeroboam.toml. Values are written as JSON, because toToml would turn every integer into a float. */}}
{{- define "jeroboam.config" -}}
{{- $peers := list -}}
{{- range until (int .Values.replicas) -}}
{{- $peers = append $peers (printf "%s-%d.%s:9513" (include "jeroboam.name" $) . (include "jeroboam.domain" $)) -}}
{{- end -}}
{{- $tls := not (empty .Values.tls.existingSecret) -}}
{{- $fixed := dict
  "member.data_dir" "/var/lib/jeroboam/data"
  "api.listen" (printf "%s:9511" .Values.listenHost)
  "api.tokens" (empty (include "jeroboam.tokensSecret" .) | ternary "" "/etc/jeroboam/tokens/tokens.toml")
  "api.tls_certificate" ($tls | ternary "/etc/jeroboam/tls/tls.crt" "")
  "api.tls_key" ($tls | ternary "/etc/jeroboam/tls/tls.key" "")
  "peer.listen" (printf "%s:9512" .Values.listenHost)
  "peer.tls_dir" "/etc/jeroboam/pki"
  "discovery.listen" (printf "%s:9513" .Values.listenHost)
  "discovery.peers" $peers
-}}
{{- if include "jeroboam.autoscaler" . -}}
{{- if not (or $tls (dig "autoscaler" "tls_certificate" "" .Values.config)) -}}
{{- fail "config.autoscaler.advertise needs tls.existingSecret or config.autoscaler.tls_certificate" -}}
{{- end -}}
{{- $_ := set $fixed "autoscaler.listen" (printf "%s:9514" .Values.listenHost) -}}
{{- end -}}
{{- $given := dict -}}
{{- include "jeroboam.flatten" (dict "from" .Values.config "into" $given "prefix" "") -}}
{{- range concat (keys $fixed) (list "api.advertise" "peer.advertise" "autoscaler.listen") -}}
{{- if hasKey $given . -}}
{{- fail (printf "config.%s is set by the chart" .) -}}
{{- end -}}
{{- end -}}
{{- range $key, $value := mergeOverwrite $given $fixed -}}
{{ $key }} = {{ toJson $value }}
{{ end -}}
{{- end }}
