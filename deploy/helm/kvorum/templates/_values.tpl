{{/*
Helm parses values as YAML 1.1 and passes them through JSON. A template therefore sees off and no as false, 1.10 as 1.1, and every number in a file as a
float64. These templates restore the meaning if it is certain, and otherwise reject the value. NOTES.txt only warns about a number for a
text config, because most such numbers keep their spelling.
*/}}

{{/* The name of a config without its listener and SASL mechanism. */}}
{{- define "kvorum.baseConfig" -}}
{{ regexReplaceAll "^listener\\.name\\.[^.]+\\.((plain|gssapi|oauthbearer|scram-sha-[0-9]+)\\.)?" . "" }}
{{- end }}

{{/* The entries of .Values.config that cannot become a property as the user wrote them, one per line. */}}
{{- define "kvorum.configErrors" -}}
{{- $types := .Files.Get "config-types.yaml" | fromYaml }}
{{- range $key, $value := .Values.config }}
{{- $type := get $types (include "kvorum.baseConfig" $key) }}
{{- $text := ternary (toString $value | trim) (toJson $value) (kindIs "string" $value) }}
{{- $size := trimPrefix "-" $text | float64 }}
{{- $round := and (regexMatch "^-?[0-9]{1,6}0+$" $text) (lt $size 0x1p63) }}
{{- $error := "" }}
{{- if kindIs "invalid" $value }}
{{- $error = `the value is null: remove the entry, or write "" for an empty value` }}
{{- else if kindIs "map" $value }}
{{- $error = `the value is a map: write each config name in full, as in num.partitions: 6 or --set 'config.num\.partitions=6'` }}
{{- else if kindIs "slice" $value }}
{{- $error = `the value is a list: separate the elements with commas, as in "a,b" or --set 'NAME=a\,b'` }}
{{- else if and (kindIs "float64" $value) (ne $type "number") (ge $size 0x1p53) (not $round) }}
{{- $error = "Helm rounds integers of this size: put the value in quotes, or use --set-string" }}
{{- else if contains "${" $text }}{{/* A config provider supplies the value. */}}
{{- else if and (eq $type "boolean") (not (has (lower $text) (list "true" "false"))) }}
{{- $error = printf "%q is not a boolean: write true or false" $text }}
{{- else if and (eq $type "integer") (not (regexMatch "^[-+]?[0-9]+$" $text)) }}
{{- $error = printf "%q is not an integer: write only digits" $text }}
{{- else if and (eq $type "number") (kindIs "bool" $value) }}
{{- $error = printf "YAML reads the value as %s, but the config is a number" $text }}
{{- else if and (eq $type "text-or-off") (eq $text "false") (kindIs "bool" $value) }}{{/* kvorum.properties restores the word. */}}
{{- else if and (hasPrefix "text" $type) (not (kindIs "string" $value)) (not (regexMatch "^-?[0-9.]+$" $text)) }}
{{- $error = "YAML reads a boolean or a number, but the config is text: put the value in quotes, or use --set-string" }}
{{- end }}
{{- with $error }}
- at '/config/{{ $key }}': {{ . }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The GOMEMLIMIT for a memory limit in any notation of a Kubernetes quantity, or nothing if there is no limit. A quarter of the limit remains for the page
cache. The argument is (list ROOT COMPONENT).
*/}}
{{- define "kvorum.goMemoryLimit" -}}
{{- $pool := printf "%ss" (last .) }}
{{- $limit := dig "limits" "memory" 0 (get (first .).Values $pool).resources | toString | trim }}
{{- $number := regexFind "^\\+?([0-9]+\\.?[0-9]*|\\.[0-9]+)([eE][-+]?[0-9]+$)?" $limit }}
{{- $units := dict "n" 1e-9 "u" 1e-6 "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
  "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 }}
{{- $unit := get $units (trimPrefix $number $limit) }}
{{- if not (and $number $unit) }}
{{- fail (printf "%s.resources.limits.memory=%s is not a Kubernetes quantity: write it as in 2Gi, 1.5Gi or 2G" $pool $limit) }}
{{- end }}
{{- $mebibytes := divf (mulf $number $unit 0.75) 0x1p20 | int64 }}
{{- if $mebibytes }}
{{- $mebibytes }}MiB
{{- else if float64 $number }}
{{- fail (printf "%s.resources.limits.memory=%s is too small for a node: use the suffix Mi or Gi, because a plain number means bytes and m means thousandths of a byte" $pool $limit) }}
{{- end }}
{{- end }}
