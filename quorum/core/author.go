package core

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/quorum/controller"
)

// applyRequest is like apply, for the decision on a request. If byClient is set, the log identifies the client and holds the response.
func (c *Core) applyRequest(ev Request, d controller.Decision, resp kmsg.Response, byClient bool) error {
	if !byClient {
		return c.apply(d)
	}
	return c.applyAs(record.Author{
		Principal: ev.Caller.Principal, Client: ev.Caller.Host, Forwarder: ev.Caller.Forwarder, ClientID: ev.Caller.ClientID,
		Request: ev.Body.Key(), Records: len(d.Records),
	}, d, receiptFor(ev, d, resp))
}

// applyAs is like apply, but prepends the author and appends the receipt, which may be nil. If the decision would then exceed a limit, both are omitted: they
// never make a change fail.
func (c *Core) applyAs(author record.Author, d controller.Decision, receipt *record.Receipt) error {
	if len(d.Records) == 0 || !c.cfg.Authors && receipt == nil || c.pending.MetadataVersion().Before(image.MV33IV1) {
		return c.apply(d)
	}
	var before, after []record.Message
	if c.cfg.Authors {
		before = []record.Message{{Record: author.NoOp()}}
	}
	if receipt != nil {
		after = []record.Message{{Record: receipt.NoOp()}}
	}
	annotated := d
	annotated.Records = slices.Concat(before, d.Records, after)
	annotated.Atomic = d.Atomic || receipt != nil // No part of the change may commit without the receipt.
	if c.apply(annotated) != nil {
		return c.apply(d)
	}
	if receipt != nil {
		c.receipts.pending[receipt.Key] = receipt.Response
	}
	return nil
}
