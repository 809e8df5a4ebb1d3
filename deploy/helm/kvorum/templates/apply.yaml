{{- /* The job that applies the declarations. It is not a hook, because it can wait for the cluster for longer than Helm's timeout. */}}
{{- if (.Values.apply).declarations }}
{{- $name := include "kvorum.name" . }}
{{- $id := include "kvorum.jobID" . }}
{{- $declarations := include "kvorum.declarations" . | fromJson }}
{{- $underHelm := not (empty (lookup "v1" "ConfigMap" .Release.Namespace "")) }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "kvorum.metadata" (list . "-declarations") | nindent 2 }}
data:
  {{- dict "id" $id "errors" $declarations.errors "declarations.yaml" (print $declarations.text "\n") | toYaml | nindent 2 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "kvorum.metadata" (list . "-apply") | nindent 2 }}
---
# The job reads the passwords from the API, because a pod with the volume of a missing Secret would wait instead of failing.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "kvorum.metadata" (list . "-apply") | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}-broker, {{ $name }}-controller], verbs: [get]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-declarations, {{ $name }}-upgrade], verbs: [get]}
  {{- with $declarations.secrets }}
  - {apiGroups: [""], resources: [secrets], resourceNames: {{ toJson . }}, verbs: [get]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "kvorum.metadata" (list . "-apply") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-apply}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-apply, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "kvorum.metadata" (list . (print "-apply-" $id)) | nindent 2 }}
    app.kubernetes.io/component: apply
spec:
  {{- include "kvorum.applyJob" (list . "apply" (list (print "--id=" $id) (printf "--upgrade-configmap=%s" (ternary (print $name "-upgrade") "" $underHelm)))) | nindent 2 }}

{{- /*
The hooks are only for Helm itself and Flux, in which `lookup` returns a list. Argo CD reports the job's failure without a hook. A PostSync hook would make
its sync wait for healthy pods, and so block the next sync, which may be the one that repairs them.
*/}}
{{- if $underHelm }}
---
# Helm does not wait for jobs by default, so this hook reports a mistake. It runs after Helm has updated all objects.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "kvorum.metadata" (list . "-check-declarations") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- include "kvorum.applyJob" (list . "check-declarations" (list (print "--id=" $id) "--dry-run" "--retry-for=15s")) | nindent 2 }}
{{- /* The job deletes topics only if this object has its ID. A rollback clears the ID, and one that skips hooks usually finds the ID of a later revision. */}}
{{- range $events, $value := dict "pre-install,pre-upgrade" $id "pre-rollback" "" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "kvorum.metadata" (list $ "-upgrade") | nindent 2 }}
  annotations: {helm.sh/hook: {{ quote $events }}}
data:
  id: {{ quote $value }}
{{- end }}
{{- end }}
{{- end }}
