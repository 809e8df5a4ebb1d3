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
    config.providers=dir
    config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
    security.protocol=SASL_SSL
    ssl.truststore.type=PEM
    ssl.truststore.location=/etc/kvorum/ca.crt
    sasl.mechanism=SCRAM-SHA-512
    sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="${dir:/etc/kvorum:password}";
  {{- end }}
