{{/* The prefix of all object names. The limit keeps the labels that Kubernetes derives from them within 63 characters. */}}
{{- define "kvorum.name" -}}
{{ ternary .Release.Name (printf "%s-kvorum" .Release.Name) (contains "kvorum" .Release.Name) | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- define "kvorum.selector" -}}
app.kubernetes.io/name: kvorum
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kvorum.labels" -}}
{{ include "kvorum.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The name, namespace and labels of an object. The argument is (list ROOT SUFFIX). */}}
{{- define "kvorum.metadata" -}}
{{- $root := first . -}}
name: {{ include "kvorum.name" $root }}{{ last . }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "kvorum.labels" $root | nindent 2 }}
{{- end }}

{{/* The values that a running cluster cannot change, as a label value. */}}
{{- define "kvorum.layout" -}}
{{ .Values.mode }}-{{ .Values.controllers.replicas }}-{{ ternary "secured" "unsecured" .Values.security.enabled }}
{{- if .Values.tls.certManager.enabled }}-cert-manager{{ end }}
{{- end }}

{{/* The DNS domain of the pods. */}}
{{- define "kvorum.domain" -}}
{{ include "kvorum.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "kvorum.bootstrap" -}}
{{ include "kvorum.name" . }}.{{ .Release.Namespace }}.svc:9092
{{- end }}

{{/* A pod's ordinal is its node ID, so separate brokers start above the controllers. */}}
{{- define "kvorum.firstBroker" -}}
{{ ternary 0 100 (eq .Values.mode "combined") }}
{{- end }}

{{/* The component, "broker" or "controller", whose pods run the controllers. */}}
{{- define "kvorum.controllerComponent" -}}
{{ ternary "broker" "controller" (eq .Values.mode "combined") }}
{{- end }}

{{/* The names of the brokers' pods, separated by spaces. */}}
{{- define "kvorum.brokerPods" -}}
{{- $pods := list }}
{{- range until (int .Values.brokers.replicas) }}
{{- $pods = append $pods (printf "%s-broker-%d" (include "kvorum.name" $) (add (include "kvorum.firstBroker" $) .)) }}
{{- end }}
{{- join " " $pods }}
{{- end }}

{{/* The names that all brokers' certificates have in common, separated by commas. */}}
{{- define "kvorum.sharedNames" -}}
{{- $name := include "kvorum.name" . }}
{{- $service := printf "%s.%s" $name .Release.Namespace }}
{{- $names := list $name $service (printf "%s.svc" $service) (printf "%s.svc.%s" $service .Values.clusterDomain) }}
{{- if and .Values.external.type .Values.external.domain }}
{{- $names = append $names (printf "%s.%s" $name .Values.external.domain) }}
{{- end }}
{{- concat $names .Values.tls.extraNames | join "," }}
{{- end }}

{{- define "kvorum.externalPort" -}}
{{ .Values.external.port | default (ternary 443 9095 (eq .Values.external.type "TLSPassthrough")) }}
{{- end }}

{{- define "kvorum.adminSecret" -}}
{{ .Values.security.adminSecret | default (printf "%s-admin" (include "kvorum.name" .)) }}
{{- end }}

{{- define "kvorum.caSecret" -}}
{{ .Values.tls.caSecret | default (printf "%s-ca" (include "kvorum.name" .)) }}
{{- end }}

{{- define "kvorum.raftCASecret" -}}
{{ .Values.tls.raftCASecret | default (printf "%s-raft-ca" (include "kvorum.name" .)) }}
{{- end }}

{{/* The Secret and key of the CA certificate that clients trust, as YAML. */}}
{{- define "kvorum.clientCA" -}}
{{- if not .Values.tls.certManager.enabled -}}
secret: {{ include "kvorum.caSecret" . | quote }}
key: tls.crt
{{- else -}}
secret: {{ include "kvorum.name" . }}-{{ ternary "node" "clients" (empty .Values.tls.certManager.issuerRef) }}-tls
key: ca.crt
{{- end }}
{{- end }}

{{/* The suffix of a job that is not a hook. A job is immutable, so each revision and each change of values gives it a new name. */}}
{{- define "kvorum.jobID" -}}
{{ list .Release.Revision .Chart.Version .Values | toJson | sha256sum | trunc 8 }}
{{- end }}
