{{- /*
The objects that belong to the data on the volumes. They outlive the release, as the volumes do. They are immutable, so the API server rejects new random
values from a tool that renders the chart without `lookup`.
*/}}
{{- $name := include "kvorum.name" . }}
{{- $layout := include "kvorum.layout" . }}
{{- $installed := (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-identity" $name)).data | default dict }}
{{- $hint := ternary ". To create a new cluster instead, first delete the old one's data: see \"Uninstallation\" in docs/operate/kubernetes.md" "" .Release.IsInstall }}
{{- if and $installed (ne $installed.layout $layout) }}
{{- fail (printf "cannot change the cluster from %s to %s, because the controllers would lose their quorum: restore mode, controllers.replicas, security.enabled and tls.certManager.enabled%s" $installed.layout $layout $hint) }}
{{- end }}
{{- if and $installed .Values.clusterId (ne $installed.clusterId .Values.clusterId) }}
{{- fail (printf "cannot change clusterId: the volumes belong to cluster %s%s" $installed.clusterId $hint) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "kvorum.metadata" (list . "-identity") | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
immutable: true
data:
  layout: {{ $layout }}
  clusterId: {{ coalesce .Values.clusterId $installed.clusterId (printf "%sA" (randAlphaNum 21)) | quote }}

{{- $generated := list }}
{{- if and .Values.security.enabled (not .Values.security.adminSecret) }}{{ $generated = append $generated "-admin" }}{{ end }}
{{- if not .Values.tls.certManager.enabled }}
{{- if and .Values.security.enabled (not .Values.tls.caSecret) }}{{ $generated = append $generated "-ca" }}{{ end }}
{{- if not .Values.tls.raftCASecret }}{{ $generated = append $generated "-raft-ca" }}{{ end }}
{{- end }}
{{- range $suffix := $generated }}
{{- $existing := (lookup "v1" "Secret" $.Release.Namespace (print $name $suffix)).data }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "kvorum.metadata" (list $ $suffix) | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
type: {{ ternary "Opaque" "kubernetes.io/tls" (eq $suffix "-admin") }}
immutable: true
data:
  {{- if $existing }}
  {{- toYaml $existing | nindent 2 }}
  {{- else if eq $suffix "-admin" }}
  password: {{ randAlphaNum 32 | b64enc }}
  {{- else }}
  {{- $ca := genCAWithKey (print $name $suffix) 3650 (genPrivateKey "ecdsa") }}
  tls.crt: {{ $ca.Cert | b64enc }}
  tls.key: {{ $ca.Key | b64enc }}
  {{- end }}
{{- end }}
