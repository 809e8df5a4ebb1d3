{{- /* Checks that involve several values, which values.schema.json cannot explain. This file renders no object. */}}
{{- $v := .Values }}
{{- $brokers := int $v.brokers.replicas }}
{{- $controllers := int $v.controllers.replicas }}
{{- if not (regexMatch "^[a-z][-a-z0-9]*$" (include "kvorum.name" .)) }}
{{- fail (printf "release name %s must start with a letter and contain no dot, because service names start with it" .Release.Name) }}
{{- end }}
{{- if and (eq $v.mode "combined") (lt $brokers $controllers) }}
{{- fail (printf "brokers.replicas=%d would remove controllers from the quorum: in combined mode, it must be at least controllers.replicas (%d)" $brokers $controllers) }}
{{- end }}
{{- if lt $brokers (int $v.replicationFactor) }}
{{- fail (printf "brokers.replicas=%d is below replicationFactor=%d: add brokers, or lower the replication factor" $brokers (int $v.replicationFactor)) }}
{{- end }}
{{- if and (not (kindIs "invalid" $v.controllers.replace)) (or (eq $controllers 1) (ge (int $v.controllers.replace) $controllers)) }}
{{- fail "controllers.replace must be the ID of one controller in a quorum of 3 or 5" }}
{{- end }}
{{- if and $v.external.type (not $v.security.enabled) }}
{{- fail "external.type requires security.enabled=true: an unsecured listener would give every outside client full access" }}
{{- end }}
{{- if and $v.console.ingress.host (not (and $v.security.enabled $v.console.enabled)) }}
{{- fail "console.ingress.host requires console.enabled=true and security.enabled=true: an unsecured console has no login" }}
{{- end }}
{{- if and (eq $v.external.type "TLSPassthrough") (not $v.external.domain) }}
{{- fail "external.type=TLSPassthrough requires external.domain, because the proxy selects the broker by its host name" }}
{{- end }}
{{- if and $v.external.type $v.tls.certManager.enabled (not $v.external.domain) }}
{{- fail "external access with cert-manager requires external.domain, because the certificate is requested before any address is assigned" }}
{{- end }}
{{- if and $v.tls.certManager.issuerRef (not (and $v.tls.certManager.enabled $v.security.enabled $v.tls.certManager.issuerRef.name)) }}
{{- fail "tls.certManager.issuerRef requires a name, tls.certManager.enabled=true and security.enabled=true" }}
{{- end }}
{{- if and $v.tls.certManager.enabled (or $v.tls.caSecret $v.tls.raftCASecret) }}
{{- fail "tls.caSecret and tls.raftCASecret cannot be combined with cert-manager: use tls.certManager.issuerRef" }}
{{- end }}
{{- if eq (include "kvorum.caSecret" .) (include "kvorum.raftCASecret" .) }}
{{- fail "tls.caSecret and tls.raftCASecret must be different CAs: any certificate from the Raft CA can write metadata" }}
{{- end }}
{{- range $v.extraEnv }}
{{- if and (eq .name "GOMEMLIMIT") .value (not (regexMatch "^(off|[0-9]+(([KMGT]i)?B)?)$|\\$\\(" .value)) }}
{{- fail (printf "extraEnv sets GOMEMLIMIT=%s, with which a node cannot start: write an integer with the suffix MiB or GiB, as in 1536MiB" .value) }}
{{- end }}
{{- end }}
{{- with include "kvorum.configErrors" . }}
{{- fail (print "config has invalid values:" .) }}
{{- end }}
{{- $managed := list "node\\.id" "broker\\.id" "process\\.roles" "(advertised\\.)?listeners" "listener\\.security\\.protocol\\.map"
  "inter\\.broker\\.listener\\.name" "controller\\.listener\\.names" "controller\\.quorum\\.(voters|bootstrap\\.servers)" "(metadata\\.)?log\\.dirs?"
  "kvorum\\.raft\\.(listener|voters|tls\\..*)" "kvorum\\.metrics\\.(listener|security\\.protocol)" "kvorum\\.remote\\.storage\\.url" "super\\.users"
  "authorizer\\.class\\.name" "ssl\\.(keystore|truststore)\\.location" "ssl\\.principal\\.mapping\\.rules" }}
{{- range $key, $value := $v.config }}
{{- if and $v.security.enabled (regexMatch "^(listener\\.name\\.clients\\.)?sasl\\.enabled\\.mechanisms$" $key) (not (contains "SCRAM-SHA-512" (toString $value))) }}
{{- fail (printf "config %s must include SCRAM-SHA-512, because the chart's jobs authenticate with it" $key) }}
{{- end }}
{{- if regexMatch (printf "^(%s)$" (join "|" $managed)) $key }}
{{- fail (printf "config cannot set %s, because the chart derives it from other values" $key) }}
{{- end }}
{{- end }}
