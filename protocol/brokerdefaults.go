package protocol

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/owntag"
)

// maxDefaultsTag limits a report, which has about 300 bytes, because the controllers store it.
const maxDefaultsTag = 4 << 10

// SetDeletingDefaults adds the defaults that delete something to a heartbeat. Equal defaults have equal encodings.
func SetDeletingDefaults(req *kmsg.BrokerHeartbeatRequest, defaults map[string]string) {
	report, _ := json.Marshal(defaults) // Strings always encode.
	req.UnknownTags.Set(owntag.DeletingDefaults, report)
}

// DeletingDefaultsIn returns the JSON document that SetDeletingDefaults has added. It returns nil if there is none, or if it is malformed.
func DeletingDefaultsIn(req *kmsg.BrokerHeartbeatRequest) []byte {
	if report, _ := Tagged(&req.UnknownTags, owntag.DeletingDefaults); len(report) <= maxDefaultsTag && json.Valid(report) {
		return report
	}
	return nil
}
