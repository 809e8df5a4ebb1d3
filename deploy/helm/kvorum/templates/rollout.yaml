{{- /* The job that gives broken pods a change before the healthy ones. It is not a hook, for the same reason as the job in finish-scaling.yaml. */}}
{{- $name := include "kvorum.name" . }}
{{- $id := include "kvorum.jobID" . }}
{{- $sets := uniq (list (printf "%s-%s" $name (include "kvorum.controllerComponent" .)) (print $name "-broker")) }}
{{- $pods := include "kvorum.brokerPods" . | splitList " " }}
{{- range until (int .Values.controllers.replicas) }}{{ $pods = append $pods (printf "%s-%d" (first $sets) .) }}{{ end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "kvorum.metadata" (list . "-rollout") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "kvorum.metadata" (list . "-rollout") | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-stops], verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ uniq $pods | toJson }}, verbs: [delete]}
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: {{ toJson $sets }}, verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "kvorum.metadata" (list . "-rollout") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-rollout}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-rollout, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "kvorum.metadata" (list . (print "-rollout-" $id)) | nindent 2 }}
    app.kubernetes.io/component: rollout
spec:
  template:
    metadata:
      {{- include "kvorum.podMetadata" (list . "rollout" dict dict) | nindent 6 }}
    spec:
      {{- include "kvorum.podCommon" (list . .Values.brokers) | nindent 6 }}
      serviceAccountName: {{ $name }}-rollout
      restartPolicy: OnFailure
      containers:
        - name: rollout
          args: [kubernetes, finish-rollout, "--statefulsets={{ join "," $sets }}", --stop-list={{ $name }}-stops]
          {{- include "kvorum.container" . | nindent 10 }}
          resources: {{ toJson .Values.jobs.resources }}
