{{/*
The server.properties template of a node. The argument is (list ROOT ROLES). `kvorum kubernetes configure` replaces %HOST% and %EXTERNAL%, and adds
node.id and broker.rack. The result must not depend on brokers.replicas, because scaling would then restart every pod.
*/}}
{{- define "kvorum.properties" -}}
{{- $root := first . }}
{{- $v := $root.Values }}
{{- $broker := contains "broker" (last .) }}
{{- $controller := contains "controller" (last .) }}
{{- $certManager := $v.tls.certManager.enabled }}

{{- $listeners := list }}
{{- $advertised := list }}
{{- if $broker }}
{{- $listeners = list "CLIENTS://:9092" "INTERNAL://:9091" }}
{{- $advertised = list "CLIENTS://%HOST%:9092" "INTERNAL://%HOST%:9091" }}
{{- if $v.external.type }}
{{- $listeners = append $listeners "EXTERNAL://:9095" }}
{{- $advertised = append $advertised "EXTERNAL://%EXTERNAL%" }}
{{- end }}
{{- end }}
{{- if $controller }}
{{- $listeners = append $listeners "CONTROLLER://:9093" }}
{{- $advertised = append $advertised "CONTROLLER://%HOST%:9093" }}
{{- end }}
{{- $voters := list }}
{{- range until (int $v.controllers.replicas) }}
{{- $pod := printf "%s-%s-%d" (include "kvorum.name" $root) (include "kvorum.controllerComponent" $root) . }}
{{- $voters = append $voters (printf "%d@%s.%s" . $pod (include "kvorum.domain" $root)) }}
{{- end }}
{{- $minISR := div (add $v.replicationFactor 1) 2 | min 2 }}

{{- $p := dict
  "process.roles" (last .)
  "listeners" (join "," $listeners)
  "advertised.listeners" (join "," $advertised)
  "listener.security.protocol.map" "CLIENTS:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT"
  "inter.broker.listener.name" "INTERNAL"
  "controller.listener.names" "CONTROLLER"
  "controller.quorum.voters" (printf "%s:9093" (join ":9093," $voters))
  "log.dirs" "/var/lib/kafka/data/kvorum"
  "kvorum.metrics.listener" ":9404"
  "default.replication.factor" $v.replicationFactor
  "offsets.topic.replication.factor" $v.replicationFactor
  "transaction.state.log.replication.factor" $v.replicationFactor
  "share.coordinator.state.topic.replication.factor" $v.replicationFactor
  "min.insync.replicas" $minISR
  "transaction.state.log.min.isr" $minISR
  "share.coordinator.state.topic.min.isr" $minISR }}

{{- if $controller }}
{{- $p = mergeOverwrite $p (dict
  "kvorum.raft.listener" ":9094"
  "kvorum.raft.voters" (printf "%s:9094" (join ":9094," $voters))
  "kvorum.raft.tls.certificate.file" (ternary "/mnt/tls/raft/tls.crt" "/mnt/shared/config/raft.pem" $certManager)
  "kvorum.raft.tls.key.file" (ternary "/mnt/tls/raft/tls.key" "/mnt/shared/config/raft.pem" $certManager)
  "kvorum.raft.tls.ca.file" (ternary "/mnt/tls/raft/ca.crt" "/mnt/shared/config/raft-ca.crt" $certManager)) }}
{{- end }}

{{- if $v.security.enabled }}
{{- $p = mergeOverwrite $p (dict
  "listener.security.protocol.map" "CLIENTS:SASL_SSL,EXTERNAL:SASL_SSL,INTERNAL:SSL,CONTROLLER:SSL"
  "sasl.enabled.mechanisms" "SCRAM-SHA-256,SCRAM-SHA-512"
  "ssl.keystore.location" (ternary "/mnt/tls/node/tls-combined.pem" "/mnt/shared/config/listener.pem" $certManager)
  "ssl.truststore.location" (ternary "/mnt/tls/node/ca.crt" "/mnt/shared/config/ca.crt" $certManager)
  "listener.name.internal.ssl.client.auth" "required"
  "listener.name.controller.ssl.client.auth" "required"
  "authorizer.class.name" "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
  "super.users" (concat (list "User:admin" "User:CN=kvorum-node") $v.security.superUsers | join ";")) }}
{{- end }}
{{- if and $broker $v.tls.certManager.issuerRef }}
{{- range compact (list "clients" (ternary "" "external" (empty $v.external.type))) }}
{{- $_ := set $p (printf "listener.name.%s.ssl.keystore.location" .) "/mnt/tls/clients/tls-combined.pem" }}
{{- $_ := set $p (printf "listener.name.%s.ssl.truststore.location" .) "/mnt/tls/clients/ca.crt" }}
{{- end }}
{{- end }}

{{- with $v.tieredStorage.url }}
{{- $_ := set $p "kvorum.remote.storage.url" . }}
{{- end }}
{{- if and $broker $v.console.enabled }}
{{- $_ := set $p "kvorum.console.enable" true }}
{{- $_ := set $p "kvorum.console.changes.enable" $v.console.allowChanges }}
{{- with $v.console.ingress.host }}
{{- $_ := set $p "kvorum.console.public.url" (printf "https://%s/console" .) }}
{{- end }}
{{- end }}

{{- $types := $root.Files.Get "config-types.yaml" | fromYaml }}
{{- range $key, $value := $v.config }}
{{- /* YAML reads an unquoted off as false. */}}
{{- $_ := set $p $key (ternary "off" $value (and (eq (get $types $key) "text-or-off") (eq (toJson $value) "false"))) }}
{{- end }}
{{- range $key, $value := $p }}
{{- /* toJson prints a large number without an exponent. */}}
{{ $key }}={{ if kindIs "string" $value }}{{ $value | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r" }}{{ else }}{{ toJson $value }}{{ end }}
{{- end }}
{{- end }}

{{/* The client properties of the user admin. The argument is the path of the truststore. */}}
{{- define "kvorum.clientProperties" -}}
config.providers=dir
config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location={{ . }}
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="${dir:/etc/kvorum:password}";
{{- end }}

{{/*
The templates that the pods of a component use, as pod annotations. The argument is (list ROOT COMPONENT). A change of the configs is then
a change of the pod template, and a pod whose host reboots during a rolling update keeps the configs that match its arguments.
*/}}
{{- define "kvorum.templates" -}}
{{- $root := first . }}
{{- if and $root.Values.security.enabled (not $root.Values.tls.certManager.enabled) }}
kvorum/client.properties: |
  {{- include "kvorum.clientProperties" "/mnt/shared/config/ca.crt" | nindent 2 }}
{{- end }}
{{- if eq (last .) "broker" }}
kvorum/broker.properties: |
  {{- include "kvorum.properties" (list $root "broker") | trim | nindent 2 }}
{{- end }}
{{- if eq (last .) (include "kvorum.controllerComponent" $root) }}
kvorum/controller.properties: |
  {{- include "kvorum.properties" (list $root (ternary "broker,controller" "controller" (eq (last .) "broker"))) | trim | nindent 2 }}
{{- end }}
{{- end }}
