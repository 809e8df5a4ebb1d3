{{- /*
The hook that drains brokers before a scale-down. If it fails, Helm changes nothing. It is part of every revision and decides at run time, because a
rollback and a GitOps tool do not render the chart against the running cluster.
*/}}
{{- $name := include "kvorum.name" . }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade,pre-rollback" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $first := merge (dict "helm.sh/hook-weight" "-1") $hook | toJson }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "kvorum.metadata" (list . "-drain") | nindent 2 }}
  annotations: {{ $first }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "kvorum.metadata" (list . "-drain") | nindent 2 }}
  annotations: {{ $first }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}-broker], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "kvorum.metadata" (list . "-drain") | nindent 2 }}
  annotations: {{ $first }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-drain}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-drain, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "kvorum.metadata" (list . "-drain") | nindent 2 }}
  annotations: {{ merge (dict "helm.sh/hook-output-log-policy" "hook-failed") $hook | toJson }}
spec:
  backoffLimit: 0 # the command retries by itself
  template:
    metadata:
      {{- include "kvorum.podMetadata" (list . "drain" dict dict) | nindent 6 }}
    spec:
      {{- include "kvorum.podCommon" (list . .Values.brokers) | nindent 6 }}
      serviceAccountName: {{ $name }}-drain
      restartPolicy: Never
      containers:
        - name: drain
          args:
            - kubernetes
            - drain
            - --statefulset={{ $name }}-broker
            - --replicas={{ .Values.brokers.replicas }}
            - --selector=kvorum/layout={{ include "kvorum.layout" . }}
            - --max-wait={{ .Values.scaleDown.maxWait }}
            {{- with .Values.scaleDown.throttle }}
            - --throttle={{ . }}
            {{- end }}
          {{- include "kvorum.clientContainer" . | nindent 10 }}
      volumes:
        {{- /* The sources are optional, because Argo CD also runs the hook before the first installation. */}}
        {{- include "kvorum.clientVolume" (list . true) | nindent 8 }}
