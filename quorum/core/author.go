package core

import (
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/quorum/controller"
)

// applyWithAuthor is like apply, for a change that a client requested. If recordAuthor is set, the log identifies the client.
func (c *Core) applyWithAuthor(ev Request, d controller.Decision, recordAuthor bool) error {
	if !recordAuthor {
		return c.apply(d)
	}
	return c.applyAs(record.Author{
		Principal: ev.Caller.Principal, Client: ev.Caller.Host, Forwarder: ev.Caller.Forwarder, ClientID: ev.Caller.ClientID,
		Request: ev.Body.Key(), Records: len(d.Records),
	}, d)
}

// applyAs is like apply, but prepends a record that identifies the author. If the decision would then exceed a limit, the record is omitted: recording the
// author never makes a change fail.
func (c *Core) applyAs(author record.Author, d controller.Decision) error {
	if c.cfg.Authors && len(d.Records) > 0 && !c.pending.MetadataVersion().Before(image.MV33IV1) {
		withAuthor := d
		withAuthor.Records = append([]record.Message{{Record: author.NoOp()}}, d.Records...)
		if c.apply(withAuthor) == nil {
			return nil
		}
	}
	return c.apply(d)
}
