{{- /* The objects that the preStop hook of the nodes uses, and the nodes' access to the record of the quorum. */}}
{{- $name := include "kvorum.name" . }}
# Each terminating pod adds an entry that tells whether it may stop, and what it waits for.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "kvorum.metadata" (list . "-stops") | nindent 2 }}
data:
  enabled: {{ quote $.Values.safeStop.enabled }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "kvorum.metadata" (list . "-stops") | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-stops], verbs: [get, patch]}
  # An annotation records that the quorum has formed. The ConfigMap's data is immutable.
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-identity], verbs: [get, patch]}
  - {apiGroups: [""], resources: [pods], verbs: [get]}
  - {apiGroups: [""], resources: [namespaces], resourceNames: [{{ quote .Release.Namespace }}], verbs: [get]}
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}-broker, {{ $name }}-controller], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "kvorum.metadata" (list . "-stops") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-stops}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
