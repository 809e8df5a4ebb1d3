{{- /* The service alone is not enough: it also selects pods that are down, and a command fails if its only bootstrap address refuses the connection. */}}
{{- $brokers := list }}
{{- range include "kvorum.brokerPods" . | splitList " " | chunk 3 | first }}
{{- $brokers = append $brokers (printf "%s.%s:9092" . (include "kvorum.domain" $)) }}
{{- end }}
# The profile with which commands in the chart's pods and jobs connect.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "kvorum.metadata" (list . "-client") | nindent 2 }}
data:
  profiles.yaml: |
    current: admin
    profiles:
      admin:
        brokers: {{ append $brokers (include "kvorum.bootstrap" .) | toJson }}
  {{- if .Values.security.enabled }}
        command_config: /etc/kvorum/client.properties
  client.properties: |
    {{- include "kvorum.clientProperties" "/etc/kvorum/ca.crt" | nindent 4 }}
  {{- end }}
