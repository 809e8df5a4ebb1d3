{{/*
The data of the ConfigMap with the declarations, as JSON. A mistake must not fail the rendering, because that would block the rest of the upgrade, so
`kvorum kubernetes apply` validates the declarations. This template only keeps passwords out of the ConfigMap: it copies the known sections and the known
fields of users, and reports the others by name.
*/}}
{{- define "kvorum.declarations" -}}
{{- $in := .Values.apply.declarations }}
{{- $out := dict }}
{{- $errors := list }}
{{- $secrets := list }}
{{- if not (kindIs "map" $in) }}
{{- $errors = append $errors "the value must be a map with topics, users, acls, quotas, guardrails or owns" }}
{{- $in = dict }}
{{- end }}
{{- range $section, $content := $in }}
{{- if has $section (list "topics" "acls" "quotas" "guardrails" "owns") }}
{{- $_ := set $out $section $content }}
{{- /* Helm drops a null key when it merges values, and the job would then prune the resource. */}}
{{- if kindIs "map" $content }}
{{- range $key, $value := $content }}
{{- if kindIs "invalid" $value }}{{ $errors = append $errors (printf "%s.%s is null: write {} for the defaults" $section $key) }}{{ end }}
{{- end }}
{{- end }}
{{- else if hasPrefix "x-" $section }}{{/* It holds YAML anchors, which Helm has resolved. */}}
{{- else if ne $section "users" }}
{{- $errors = append $errors (printf "unknown section %q: use topics, users, acls, quotas, guardrails or owns" $section) }}
{{- else if not (or (kindIs "map" $content) (kindIs "slice" $content) (empty $content)) }}
{{- $errors = append $errors "users must be a map by name, or a list" }}
{{- else }}
{{- $byName := dict }}
{{- $listed := list }}
{{- range $key, $user := $content | default dict }}
{{- if not (kindIs "map" $user) }}
{{- $errors = append $errors (printf "users.%v must be a map, such as {passwordSecret: {name: SECRET}}" $key) }}
{{- $user = dict }}
{{- end }}
{{- $copy := dict }}
{{- range $field, $value := $user }}
{{- if has $field (list "name" "mechanisms" "iterations" "acls" "quotas" "delete" "description") }}
{{- $_ := set $copy $field $value }}
{{- else if ne $field "passwordSecret" }}
{{- $errors = append $errors (printf "users.%v cannot have the field %q: for a password, set passwordSecret: {name: SECRET}" $key $field) }}
{{- else if and (kindIs "map" $value) (kindIs "string" $value.name) $value.name (empty (omit $value "name" "key")) }}
{{- $secrets = append $secrets $value.name }}
{{- $_ := set $copy "password" (printf "file:%s/%v" $value.name ($value.key | default "password")) }}
{{- else }}
{{- $errors = append $errors (printf "users.%v.passwordSecret must be {name: SECRET} or {name: SECRET, key: KEY}" $key) }}
{{- end }}
{{- end }}
{{- $_ := set $byName (toString $key) $copy }}
{{- $listed = append $listed $copy }}
{{- end }}
{{- $_ := set $out "users" (ternary $listed $byName (kindIs "slice" $content)) }}
{{- end }}
{{- end }}
{{- dict "text" (toYaml $out) "errors" (join "\n" $errors) "secrets" (uniq $secrets) | toJson }}
{{- end }}

{{/* The spec of a job that runs `kvorum kubernetes apply`. The argument is (list ROOT COMPONENT ARGUMENTS). */}}
{{- define "kvorum.applyJob" -}}
{{- $root := first . }}
{{- $name := include "kvorum.name" $root -}}
backoffLimit: 0 # the command retries by itself
podFailurePolicy:
  rules:
    - {action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}
template:
  metadata:
    {{- include "kvorum.podMetadata" (list $root (index . 1) dict dict) | nindent 4 }}
  spec:
    {{- include "kvorum.podCommon" (list $root $root.Values.brokers) | nindent 4 }}
    serviceAccountName: {{ $name }}-apply
    restartPolicy: Never
    containers:
      - name: apply
        args:
          - kubernetes
          - apply
          - --configmap={{ $name }}-declarations
          - --statefulset={{ $name }}-broker
          {{- if eq $root.Values.mode "separate" }}
          - --controller-statefulset={{ $name }}-controller
          {{- end }}
          {{- if $root.Values.apply.prune }}
          - --prune
          {{- end }}
          {{- range last . }}
          - {{ . }}
          {{- end }}
        {{- include "kvorum.clientContainer" $root | nindent 8 }}
    volumes:
      {{- include "kvorum.clientVolume" (list $root false) | nindent 6 }}
{{- end }}
