package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

const noReceiver = "Apache Kafka serves telemetry only with a metrics receiver plugin, and kvorum has none"

// Unserved maps each broker API of Apache Kafka that kvorum neither binds nor advertises to the reason. A test compares it with the bound APIs.
var Unserved = map[kmsg.Key]string{
	kmsg.GetTelemetrySubscriptions: noReceiver,
	kmsg.PushTelemetry:             noReceiver,
}
