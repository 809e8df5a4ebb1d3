package tools

// differences lists the commands whose output for kvorum differs from the output for Apache Kafka, with the missing lines (-), the extra lines (+)
// and the reason.
var differences = map[string]difference{
	"configs 19": {why: "kvorum's broker defines the authorizer's configs, which in Apache Kafka only the authorizer reads", lines: `
+   allow.everyone.if.no.acl.found=false sensitive=false synonyms={DEFAULT_CONFIG:allow.everyone.if.no.acl.found=false}
+   super.users= sensitive=false synonyms={DEFAULT_CONFIG:super.users=}`},
	"node 1": {why: "Apache Kafka serves client telemetry only with a metrics receiver plugin", lines: `
- 	GetTelemetrySubscriptions(71): UNSUPPORTED,
- 	PushTelemetry(72): UNSUPPORTED,
+ 	GetTelemetrySubscriptions(71): 0 [usable: 0],
+ 	PushTelemetry(72): 0 [usable: 0],`},
}
