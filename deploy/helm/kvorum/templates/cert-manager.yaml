{{- /*
The nodes always authenticate each other with CAs of their own. With a shared issuer, any other user of that issuer could request a node's identity.
*/}}
{{- if .Values.tls.certManager.enabled }}
{{- $name := include "kvorum.name" . }}
{{- /* cert-manager's Secrets outlive the release. The labels let the operator find and delete them. */}}
{{- $secretTemplate := dict "labels" (include "kvorum.selector" . | fromYaml) | toJson }}
{{- $pods := printf "*.%s" (include "kvorum.domain" .) }}
{{- $names := prepend (include "kvorum.sharedNames" . | splitList ",") $pods }}
{{- if .Values.external.type }}
{{- /* A wildcard keeps the certificate valid for brokers that are added later. */}}
{{- $names = append $names (printf "*.%s" .Values.external.domain) }}
{{- end }}
{{- $certificates := dict "raft" (dict "names" (list $pods) "issuer" (dict "name" (printf "%s-raft-issuer" $name))) }}
{{- if .Values.security.enabled }}
{{- $_ := set $certificates "node" (dict "names" $names "issuer" (dict "name" (printf "%s-node-issuer" $name))) }}
{{- end }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "kvorum.metadata" (list . "-self-signed") | nindent 2 }}
spec:
  selfSigned: {}
{{- range $kind, $_ := $certificates }}
{{- $issuer := printf "%s-%s-issuer" $name $kind }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "kvorum.metadata" (list $ (printf "-%s-issuer" $kind)) | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $issuer }}
  secretName: {{ $issuer }}
  secretTemplate: {{ $secretTemplate }}
  duration: 87600h
  privateKey: {algorithm: ECDSA, rotationPolicy: Never} # certificates from before a renewal of the CA stay valid
  issuerRef: {name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "kvorum.metadata" (list $ (printf "-%s-issuer" $kind)) | nindent 2 }}
spec:
  ca: {secretName: {{ $issuer }}}
{{- end }}
{{- with .Values.tls.certManager.issuerRef }}
{{- $_ := set $certificates "clients" (dict "names" $names "issuer" .) }}
{{- end }}
{{- range $kind, $certificate := $certificates }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "kvorum.metadata" (list $ (print "-" $kind)) | nindent 2 }}
spec:
  secretName: {{ $name }}-{{ $kind }}-tls
  secretTemplate: {{ $secretTemplate }}
  {{- if eq $kind "clients" }}
  usages: [digital signature, server auth]
  {{- else }}
  commonName: kvorum-node
  usages: [digital signature, server auth, client auth]
  {{- end }}
  dnsNames: {{ toJson $certificate.names }}
  duration: 2160h
  renewBefore: 1080h # earlier than the warning that kvorum prints 30 days before expiry
  privateKey: {algorithm: ECDSA, encoding: PKCS8, rotationPolicy: Always}
  additionalOutputFormats: [{type: CombinedPEM}]
  issuerRef: {{ toJson $certificate.issuer }}
{{- end }}
{{- end }}
