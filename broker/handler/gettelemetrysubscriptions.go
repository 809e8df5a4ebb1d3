package handler

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/telemetry/core"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

// telemetryCodecs lists the codecs for pushes in Apache Kafka's order of preference.
var telemetryCodecs = []int8{int8(batch.Zstd), int8(batch.LZ4), int8(batch.Gzip), int8(batch.Snappy)}

// getTelemetrySubscriptions tells a client which metrics to push, and how often (KIP-714).
func (h *Handlers) getTelemetrySubscriptions(_ context.Context, c *call, req *kmsg.GetTelemetrySubscriptionsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.GetTelemetrySubscriptionsResponse)
	id, assignment, code := h.cfg.Telemetry.Subscribe(core.Key{Principal: c.Principal.String(), ID: req.ClientInstanceID}, c.telemetryClient())
	if resp.ErrorCode = int16(code); code != errcode.None {
		return resp
	}
	resp.ClientInstanceID, resp.SubscriptionID, resp.RequestedMetrics = id, assignment.ID, assignment.Metrics
	resp.PushIntervalMillis, resp.TelemetryMaxBytes = int32(assignment.Interval.Milliseconds()), int32(h.cfg.Telemetry.MaxBytes())
	resp.AcceptedCompressionTypes, resp.DeltaTemporality = telemetryCodecs, true
	return resp
}

// telemetryClient describes the sender of a telemetry request. As in Apache Kafka, the software is "unknown" if the client did not report it.
func (c *call) telemetryClient() core.Client {
	name, version := c.Software()
	return core.Client{ClientID: c.clientID(), SoftwareName: cmp.Or(name, "unknown"), SoftwareVersion: cmp.Or(version, "unknown"), Address: c.Client}
}
