{{/* The metadata of a pod template. The argument is (list ROOT COMPONENT ANNOTATIONS LABELS). */}}
{{- define "kvorum.podMetadata" -}}
{{- $root := first . -}}
labels:
  {{- merge (dict "app.kubernetes.io/component" (index . 1)) (include "kvorum.selector" $root | fromYaml) (index . 3) ($root.Values.podLabels | default dict) | toYaml | nindent 2 }}
annotations:
  {{- merge (dict) (index . 2) ($root.Values.podAnnotations | default dict) | toYaml | nindent 2 }}
{{- end }}

{{/* The fields that all pods have. The argument is (list ROOT POOL), where POOL is .Values.brokers or .Values.controllers. */}}
{{- define "kvorum.podCommon" -}}
{{- $v := (first .).Values -}}
enableServiceLinks: false
securityContext: {{ toJson $v.podSecurityContext }}
nodeSelector: {{ toJson (last .).nodeSelector }}
tolerations: {{ toJson (last .).tolerations }}
{{- with $v.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with $v.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers have. */}}
{{- define "kvorum.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}

{{/* The volume for /etc/kvorum in a job, with the admin's profile. The argument is (list ROOT OPTIONAL). */}}
{{- define "kvorum.clientVolume" -}}
{{- $root := first . -}}
- name: client
  projected:
    defaultMode: 0440
    sources:
      - configMap: {name: {{ include "kvorum.name" $root }}-client, optional: {{ last . }}}
      {{- if $root.Values.security.enabled }}
      {{- $ca := include "kvorum.clientCA" $root | fromYaml }}
      - secret: {name: {{ quote $ca.secret }}, optional: {{ last . }}, items: [{key: {{ $ca.key }}, path: ca.crt}]}
      - secret: {name: {{ include "kvorum.adminSecret" $root | quote }}, optional: {{ last . }}, items: [{key: password, path: password}]}
      {{- end }}
{{- end }}

{{/* The container of a job that connects as the admin, without its name and arguments. */}}
{{- define "kvorum.clientContainer" -}}
{{ include "kvorum.container" . }}
env:
  - {name: XDG_CONFIG_HOME, value: /etc}
resources: {{ toJson .Values.jobs.resources }}
volumeMounts:
  - {name: client, mountPath: /etc/kvorum, readOnly: true}
{{- end }}

{{/*
The certificates that the nodes of a component use, as a YAML map from the directory in /mnt/tls to a Secret. With cert-manager, that Secret has the
certificate, and otherwise it has the CA. The argument is (list ROOT COMPONENT), as in the remaining templates.
*/}}
{{- define "kvorum.certificates" -}}
{{- $root := first . }}
{{- $certManager := $root.Values.tls.certManager }}
{{- $name := include "kvorum.name" $root }}
{{- if $root.Values.security.enabled }}
node: {{ ternary (printf "%s-node-tls" $name) (include "kvorum.caSecret" $root) $certManager.enabled | quote }}
{{- end }}
{{- if eq (last .) (include "kvorum.controllerComponent" $root) }}
raft: {{ ternary (printf "%s-raft-tls" $name) (include "kvorum.raftCASecret" $root) $certManager.enabled | quote }}
{{- end }}
{{- if and (eq (last .) "broker") $certManager.issuerRef }}
clients: {{ $name }}-clients-tls
{{- end }}
{{- end }}

{{/* The volumes of a node, except for its data. The node's container does not mount the CA keys. */}}
{{- define "kvorum.nodeVolumes" -}}
{{- $root := first . }}
{{- $v := $root.Values -}}
- {name: config, emptyDir: {medium: Memory}}
- {name: tmp, emptyDir: {}}
- name: templates
  downwardAPI:
    items:
      {{- range $key, $_ := include "kvorum.templates" . | fromYaml }}
      - {path: {{ base $key }}, fieldRef: {fieldPath: "metadata.annotations['{{ $key }}']"}}
      {{- end }}
{{- if and $v.security.enabled (not $v.tls.certManager.enabled) }}
{{- /* Commands use the node's truststore, which has both CAs during a rotation. */}}
- name: client
  projected:
    defaultMode: 0440
    sources:
      - configMap: {name: {{ include "kvorum.name" $root }}-client, items: [{key: profiles.yaml, path: profiles.yaml}]}
      - downwardAPI: {items: [{path: client.properties, fieldRef: {fieldPath: "metadata.annotations['kvorum/client.properties']"}}]}
      - secret: {name: {{ include "kvorum.adminSecret" $root | quote }}, items: [{key: password, path: password}]}
      - secret: {name: {{ include "kvorum.caSecret" $root | quote }}, items: [{key: tls.crt, path: ca.crt}]}
{{- else }}
{{ include "kvorum.clientVolume" (list $root false) }}
{{- end }}
{{- range $kind, $secret := include "kvorum.certificates" . | fromYaml }}
- {name: {{ ternary "tls" "ca" $v.tls.certManager.enabled }}-{{ $kind }}, secret: {secretName: {{ quote $secret }}, defaultMode: 0440}}
{{- end }}
{{- with $v.tls.trustedCAConfigMap }}
- {name: trusted, configMap: {name: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}
{{- end }}
{{- with $v.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The fields of a container that reads the node's configuration and data. */}}
{{- define "kvorum.nodeContainer" -}}
{{- $root := first . }}
{{- $v := $root.Values }}
{{- $resources := (get $v (printf "%ss" (last .))).resources -}}
{{ include "kvorum.container" $root }}
resources: {{ toJson $resources }}
env:
  - {name: XDG_CONFIG_HOME, value: /etc}
  - name: CLUSTER_ID
    valueFrom:
      configMapKeyRef: {name: {{ include "kvorum.name" $root }}-identity, key: clusterId}
  {{- $limit := include "kvorum.goMemoryLimit" . }}
  {{- /* Server-side apply rejects a variable that is defined twice. */}}
  {{- range $v.extraEnv }}{{ if eq .name "GOMEMLIMIT" }}{{ $limit = "" }}{{ end }}{{ end }}
  {{- with $limit }}
  - {name: GOMEMLIMIT, value: {{ . }}}
  {{- end }}
  {{- if and (eq (last .) "broker") $v.tieredStorage.credentialsSecret }}
  {{- range ternary (list "AZURE_STORAGE_KEY") (list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY") (hasPrefix "azblob://" $v.tieredStorage.url) }}
  - name: {{ . }}
    valueFrom:
      secretKeyRef: {name: {{ quote $v.tieredStorage.credentialsSecret }}, key: {{ . }}}
  {{- end }}
  {{- end }}
  {{- if $v.tls.trustedCAConfigMap }}
  - {name: SSL_CERT_DIR, value: /mnt/trusted} # in addition to the image's public CAs
  {{- end }}
  {{- with $v.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
volumeMounts:
  - {name: data, mountPath: /var/lib/kafka/data}
  - {name: tmp, mountPath: /tmp}
  - {name: config, mountPath: /mnt/shared/config, readOnly: true}
  - {name: client, mountPath: /etc/kvorum, readOnly: true}
  {{- if $v.tls.certManager.enabled }}
  {{- range $kind, $_ := include "kvorum.certificates" . | fromYaml }}
  - {name: tls-{{ $kind }}, mountPath: /mnt/tls/{{ $kind }}, readOnly: true}
  {{- end }}
  {{- end }}
  {{- if $v.tls.trustedCAConfigMap }}
  - {name: trusted, mountPath: /mnt/trusted, readOnly: true}
  {{- end }}
  {{- with $v.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* The init containers that write a node's configuration and certificates. The argument is (list ROOT POD COMPONENT). */}}
{{- define "kvorum.configure" -}}
{{- $root := first . }}
{{- $v := $root.Values }}
{{- $pod := index . 1 }}
{{- $cas := ternary dict (include "kvorum.certificates" (list $root (last .)) | fromYaml) $v.tls.certManager.enabled -}}
- name: configure
  {{- include "kvorum.container" $root | nindent 2 }}
  resources: {{ toJson (get $v (printf "%ss" (last .))).resources }}
  args:
    - kubernetes
    - configure
    - --pod={{ $pod }}
    - --domain={{ include "kvorum.domain" $root }}
    - --dir=/mnt/shared/config
    - --controllers={{ $v.controllers.replicas }}
    {{- if eq (last .) (include "kvorum.controllerComponent" $root) }}
    - --controller-template=/mnt/templates/controller.properties
    {{- end }}
    {{- if $cas.node }}
    - --ca=/mnt/ca/node
    {{- end }}
    {{- if $cas.raft }}
    - --raft-ca=/mnt/ca/raft
    {{- end }}
    {{- if eq (last .) "broker" }}
    - --broker-template=/mnt/templates/broker.properties
    - --node=$(NODE_NAME)
    - --names={{ include "kvorum.sharedNames" $root }}
    {{- if $v.rack.enabled }}
    - --rack-label={{ $v.rack.nodeLabel }}
    {{- end }}
    {{- if eq $v.external.type "TLSPassthrough" }}
    - --external-port={{ include "kvorum.externalPort" $root }}
    {{- else if $v.external.type }}
    - --service={{ $pod }}-external
    {{- end }}
    {{- if and $v.external.type $v.external.domain }}
    - --external-host={{ $pod }}.{{ $v.external.domain }}
    {{- else if $v.external.type }}
    - --bootstrap-service={{ include "kvorum.name" $root }}-external
    {{- end }}
    {{- end }}
  env:
    - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
  volumeMounts:
    - {name: config, mountPath: /mnt/shared/config}
    - {name: templates, mountPath: /mnt/templates, readOnly: true}
    {{- range $kind, $_ := $cas }}
    - {name: ca-{{ $kind }}, mountPath: /mnt/ca/{{ $kind }}, readOnly: true}
    {{- end }}
{{- /* A generated CA is immutable, so only the user's own Secrets need the sidecar. */}}
{{- $watched := dict }}
{{- if and $cas.node $v.tls.caSecret }}{{ $_ := set $watched "node" "--ca" }}{{ end }}
{{- if and $cas.raft $v.tls.raftCASecret }}{{ $_ := set $watched "raft" "--raft-ca" }}{{ end }}
{{- if $watched }}
- name: watch-ca
  restartPolicy: Always
  {{- include "kvorum.container" $root | nindent 2 }}
  resources: {{ toJson $v.jobs.resources }}
  args:
    - kubernetes
    - watch-ca
    - --domain={{ include "kvorum.domain" $root }}
    - --dir=/mnt/shared/config
    {{- range $kind, $flag := $watched }}
    - {{ $flag }}=/mnt/ca/{{ $kind }}
    {{- end }}
  volumeMounts:
    - {name: config, mountPath: /mnt/shared/config}
    {{- range $kind, $_ := $watched }}
    - {name: ca-{{ $kind }}, mountPath: /mnt/ca/{{ $kind }}, readOnly: true}
    {{- end }}
{{- end }}
{{- end }}
