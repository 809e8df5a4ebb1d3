{{- $name := include "kvorum.name" . }}
{{- $e := .Values.external }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "kvorum.metadata" (list . "") | nindent 2 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
{{- if has $e.type (list "LoadBalancer" "NodePort") }}
---
# A broker reads its external address from its service.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "kvorum.metadata" (list . "") | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [services], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "kvorum.metadata" (list . "") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
{{- if or .Values.rack.enabled (and (eq $e.type "NodePort") (not $e.domain)) }}
{{- $clusterName := printf "%s:%s" .Release.Namespace $name }}
---
# A broker reads the zone and the address of its Kubernetes node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ quote $clusterName }}
  labels:
    {{- include "kvorum.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ quote $clusterName }}
  labels:
    {{- include "kvorum.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $clusterName }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
