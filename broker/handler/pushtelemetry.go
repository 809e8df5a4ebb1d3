package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/telemetry/core"
	"kvorum/broker/telemetry/payload"
	"kvorum/protocol/batch"
)

// pushTelemetry receives the metrics of a client (KIP-714).
func (h *Handlers) pushTelemetry(ctx context.Context, c *call, req *kmsg.PushTelemetryRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.PushTelemetryResponse)
	resp.ErrorCode = int16(h.cfg.Telemetry.Push(ctx, core.Push{
		Key: core.Key{Principal: c.Principal.String(), ID: req.ClientInstanceID}, Client: c.telemetryClient(),
		SubscriptionID: req.SubscriptionID, Terminating: req.Terminating,
		Payload: payload.Encoded{Codec: batch.Codec(req.CompressionType), Data: req.Metrics},
	}))
	return resp
}
