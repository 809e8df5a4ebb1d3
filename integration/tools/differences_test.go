package tools

// differences lists the commands whose output for kvorum differs from the output for Apache Kafka, with the missing lines (-), the extra lines (+)
// and the reason.
var differences = map[string]difference{
	"configs 19": {why: "kvorum's broker defines the authorizer's configs, which in Apache Kafka only the authorizer reads", lines: `
+   allow.everyone.if.no.acl.found=false sensitive=false synonyms={DEFAULT_CONFIG:allow.everyone.if.no.acl.found=false}
+   super.users= sensitive=false synonyms={DEFAULT_CONFIG:super.users=}`},
	"node 1": {why: "kvorum supports the Kafka 4.4 versions of some APIs", lines: `
- 	ApiVersions(18): 0 to 4 [usable: 4],
- 	TxnOffsetCommit(28): 0 to 5 [usable: 5],
- 	DeleteGroups(42): 0 to 2 [usable: 2],
- 	DeleteShareGroupOffsets(92): 0 [usable: 0]
+ 	ApiVersions(18): 0 to 5 [usable: 4],
+ 	TxnOffsetCommit(28): 0 to 6 [usable: 5],
+ 	DeleteGroups(42): 0 to 3 [usable: 2],
+ 	DeleteShareGroupOffsets(92): 0 [usable: 0],
+ 	UNKNOWN(94): 0`},
	"node 6": {why: "a new kvorum cluster starts at the Kafka 4.4 feature levels, which the 4.3 tools have no names for", lines: "" +
		"- Feature: metadata.version                          SupportedMinVersion: 3.3-IV3          " +
		"SupportedMaxVersion: 4.3-IV0          FinalizedVersionLevel: 4.3-IV0          Epoch: <n>\n" +
		"- Feature: share.version                             SupportedMinVersion: 0                " +
		"SupportedMaxVersion: 1                FinalizedVersionLevel: 1                Epoch: <n>\n" +
		"+ Feature: metadata.version                          SupportedMinVersion: 3.3-IV3          " +
		"SupportedMaxVersion: UNKNOWN 33       FinalizedVersionLevel: UNKNOWN 33       Epoch: <n>\n" +
		"+ Feature: share.version                             SupportedMinVersion: 0                " +
		"SupportedMaxVersion: 2                FinalizedVersionLevel: 2                Epoch: <n>"},
}
