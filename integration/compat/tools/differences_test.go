//go:build processes

package tools

// differences lists the commands whose output for kvorum differs from the output for Apache Kafka, with the missing lines (-), the extra lines (+)
// and the reason.
var differences = map[string]difference{
	"configs 3": {why: "kvorum flushes every record by default", lines: `
-   flush.messages=9223372036854775807 sensitive=false synonyms={DEFAULT_CONFIG:log.flush.interval.messages=9223372036854775807}
+   flush.messages=1 sensitive=false synonyms={DEFAULT_CONFIG:log.flush.interval.messages=1}`},
	"configs 19": {why: "kvorum flushes by default, and defines the authorizer's configs, which in Apache Kafka only the authorizer reads", lines: `
-   log.flush.interval.messages=9223372036854775807 sensitive=false synonyms={DEFAULT_CONFIG:log.flush.interval.messages=9223372036854775807}
+   allow.everyone.if.no.acl.found=false sensitive=false synonyms={DEFAULT_CONFIG:allow.everyone.if.no.acl.found=false}
+   log.flush.interval.messages=1 sensitive=false synonyms={DEFAULT_CONFIG:log.flush.interval.messages=1}
+   super.users= sensitive=false synonyms={DEFAULT_CONFIG:super.users=}`},
	"node 1": {why: "Apache Kafka serves client telemetry only with a metrics receiver plugin", lines: `
- 	GetTelemetrySubscriptions(71): UNSUPPORTED,
- 	PushTelemetry(72): UNSUPPORTED,
+ 	GetTelemetrySubscriptions(71): 0 [usable: 0],
+ 	PushTelemetry(72): 0 [usable: 0],`},
}
