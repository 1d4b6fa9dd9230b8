{{- /*
These Secrets are hooks, which Helm creates and then leaves alone: no upgrade, rollback or uninstall changes them. They outlive the release
as the volumes do, and keys that an operator has rotated stay rotated. The keys are never generated in an upgrade, because a new master key
could not decrypt the existing data.
*/}}
{{- $pki := include "jeroboam.pkiSecret" . }}
{{- if and .Release.IsInstall (not .Values.pki.existingSecret) (not (lookup "v1" "Secret" .Release.Namespace $pki)) }}
{{- $ca := genCA (printf "Jeroboam peers of %s" .Release.Name | trunc 64) 3650 }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $pki }}
  labels: {{- include "jeroboam.selector" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-delete-policy: hook-failed
    helm.sh/resource-policy: keep
data:
  ca.pem: {{ b64enc $ca.Cert }}
  ca.key: {{ b64enc $ca.Key }}
  secrets.key: {{ printf "jeroboam-key-1:%s\n" (randBytes 32) | b64enc }}
{{- end }}
{{- $tokens := include "jeroboam.tokensSecret" . }}
{{- if and $tokens (not .Values.tokens.existingSecret) (not (lookup "v1" "Secret" .Release.Namespace $tokens)) }}
{{- $token := randAlphaNum 43 }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $tokens }}
  labels: {{- include "jeroboam.selector" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: hook-failed
    helm.sh/resource-policy: keep
stringData:
  admin-token: {{ quote $token }}
  tokens.toml: |
    [[token]]
    sha256 = "{{ sha256sum $token }}"
    project_id = "admin"
    user_id = "admin"
    roles = ["admin"]
{{- end }}
