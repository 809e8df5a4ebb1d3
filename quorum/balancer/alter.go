package balancer

import (
	"encoding/json"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/balancerstate"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol"
	api "kvorum/protocol/balancer"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
)

// readChange decodes and validates the document of an AlterBalancer request.
func readChange(req *protocol.DocumentRequest) (c api.Change, _ *errcode.Error) {
	if err := req.Decode(&c); err != nil {
		return c, err
	}
	switch c.Action {
	case api.Pause, api.Resume, api.ResumeNow:
	case api.StartDecommission, api.CancelDecommission, api.StartMaintenance, api.EndMaintenance:
		if c.Broker == nil || *c.Broker < 0 {
			return c, errcode.New(errcode.InvalidRequest, "The action %s requires a broker ID.", c.Action)
		}
	default:
		return c, errcode.New(errcode.InvalidRequest, "Unknown balancer action %.100q.", c.Action)
	}
	if req.Subject == "" && !c.ValidateOnly { // The audit log omits a request without a subject.
		return c, errcode.New(errcode.InvalidRequest, "An AlterBalancer request requires a subject, unless it only validates a change.")
	}
	if len(c.Reason) > api.MaxReasonBytes {
		return c, errcode.New(errcode.InvalidRequest, "The reason has %d bytes, and the limit is %d.", len(c.Reason), api.MaxReasonBytes)
	}
	return c, nil
}

// Alter decides an AlterBalancer request, which the caller has authorized. census is the result of TakeCensus for the request. If it is nil, Alter takes
// the census itself.
func (b *Balancer) Alter(in controller.Input, req *protocol.DocumentRequest, census *Census) (controller.Decision, *protocol.DocumentResponse) {
	resp := req.ResponseKind().(*protocol.DocumentResponse)
	if census == nil {
		census = TakeCensus(in.Image, req)
	}
	var records []record.Message
	var result api.Result
	change, err := readChange(req)
	if err == nil {
		records, err = b.alter(in, change, census, &result)
	}
	if err == nil && len(records) > 0 && in.Migrating() {
		err = errcode.New(errcode.UnsupportedVersion, "The balancer is unavailable until the migration from ZooKeeper is finalized.")
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = int16(err.Code), &err.Message
		return controller.Decision{}, resp
	}
	result.Changed = len(records) > 0 || len(result.Ended) > 0
	resp.Document, _ = json.Marshal(result) // a Result always encodes
	if change.ValidateOnly {
		return controller.Decision{}, resp
	}
	if change.Action == api.ResumeNow {
		b.waive(in.NowMs)
	}
	return controller.Decision{Records: records, Atomic: true}, resp
}

func (b *Balancer) alter(in controller.Input, c api.Change, census *Census, result *api.Result) ([]record.Message, *errcode.Error) {
	im, principal := in.Image, shortened(in.Caller.Principal)
	switch c.Action {
	case api.Pause:
		if balancerstate.Pauses.Has(im, balancerstate.PauseKey) {
			return nil, nil
		}
		pause := balancerstate.Pause{Principal: principal, SinceMs: in.WallMs(), Reason: c.Reason}
		return []record.Message{balancerstate.Pauses.Put(balancerstate.PauseKey, pause)}, nil
	case api.Resume:
		return b.resume(), nil
	case api.ResumeNow:
		result.Ended = b.waitingPeriods(in.NowMs)
		return b.resume(), nil
	}
	id := kafka.BrokerID(*c.Broker)
	switch c.Action {
	case api.StartDecommission:
		return b.startDecommission(in, id, census, result)
	case api.CancelDecommission:
		if balancerstate.Decommissions.Has(im, id) {
			return []record.Message{balancerstate.Decommissions.Delete(id)}, nil
		}
	case api.StartMaintenance:
		if im.Broker(id) == nil {
			return nil, errcode.New(errcode.BrokerIDNotRegistered, "Broker %d is not registered.", id)
		}
		if m, marked := balancerstate.Maintenances.Get(im, id); !marked || m.Inferred {
			return []record.Message{balancerstate.Maintenances.Put(id, balancerstate.Maintenance{Principal: principal, SinceMs: in.WallMs()})}, nil
		}
	case api.EndMaintenance:
		if balancerstate.Maintenances.Has(im, id) {
			return []record.Message{balancerstate.Maintenances.Delete(id)}, nil
		}
	}
	return nil, nil
}

// resume removes the pause, and the entries that cannot be decoded. The operator has no other way to remove those.
func (b *Balancer) resume() (records []record.Message) {
	if b.stored.paused() {
		records = append(records, balancerstate.Pauses.Delete(balancerstate.PauseKey))
	}
	for _, e := range b.stored.invalid() {
		records = append(records, statetable.ConfigRecord(e.Resource, e.Name, ""))
	}
	return records
}

// shortened limits the length of a principal, so that an entry always fits into a config value.
func shortened(principal string) string {
	const maxRunes = 256
	if runes := []rune(principal); len(runes) > maxRunes {
		return string(slices.Concat(runes[:maxRunes], []rune("...")))
	}
	return principal
}
