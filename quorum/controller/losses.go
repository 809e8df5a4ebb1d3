package controller

import (
	"encoding/json"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/losses"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/loss"
)

// reportable lists the causes that a node can find by itself. Only an election finds the others.
var reportable = []loss.Cause{loss.LostTail, loss.IncompleteLog, loss.SkippedRecords, loss.RemoteSegment, loss.AuditEvents}

// ReportLosses, a kvorum extension, records the losses that a node has found. Repeating a request is harmless.
func ReportLosses(in Input, req *protocol.DocumentRequest) (Decision, *protocol.DocumentResponse) {
	res := req.ResponseKind().(*protocol.DocumentResponse)
	d, err := reportLosses(in, req)
	res.ErrorCode, res.ErrorMessage = report(err)
	return d, res
}

func reportLosses(in Input, req *protocol.DocumentRequest) (d Decision, _ *errcode.Error) {
	if err := in.Caller.authorizeCluster(opClusterAction); err != nil {
		return d, err
	}
	var r loss.Report
	if err := req.Decode(&r); err != nil {
		return d, err
	}
	if len(r.Losses) > loss.MaxPerRequest {
		return d, errcode.New(errcode.InvalidRequest, "A ReportLosses request can list at most %d losses.", loss.MaxPerRequest)
	}
	seen := map[loss.Key]bool{}
	for _, l := range r.Losses {
		if seen[l.Key] || !slices.Contains(reportable, l.Cause) {
			return Decision{}, errcode.New(errcode.InvalidRequest, "The loss %.100q is listed twice, or has a cause that a node cannot report.", l.String())
		}
		seen[l.Key] = true
		if known, ok := knownLoss(in, l); ok {
			d.Records = append(d.Records, losses.Record(in.Image, known)...)
		}
	}
	return d, nil
}

// knownLoss returns a reported loss in its canonical form. It returns false if the partition or the node no longer exists, which bounds the table.
func knownLoss(in Input, l loss.Loss) (known loss.Loss, ok bool) {
	if l.Cause == loss.AuditEvents {
		known = loss.OfAuditEvents(l.Node, l.FirstMs)
		ok = in.Image.Broker(kafka.BrokerID(l.Node)) != nil || in.Image.Controller(l.Node) != nil || slices.Contains(in.Settings.VoterIDs, l.Node)
	} else if ref, part := find(in.Image, PartitionKey{l.TopicID, l.Partition}); part != nil {
		known, ok = ref.loss(l.Cause, max(l.From, kafka.NoOffset), l.To, l.FirstMs), true
		known.LeaderEpoch = l.LeaderEpoch
	}
	known.LastMs = l.LastMs
	return known, ok
}

// DescribeLosses, a kvorum extension, lists one page of the recorded losses.
func DescribeLosses(in Input, req *protocol.DocumentRequest) *protocol.DocumentResponse {
	res := req.ResponseKind().(*protocol.DocumentResponse)
	var q loss.Query
	err := in.Caller.authorizeCluster(opDescribe)
	if err == nil {
		err = req.Decode(&q)
	}
	if res.ErrorCode, res.ErrorMessage = report(err); err == nil {
		res.Document, _ = json.Marshal(losses.Page(in.Image, q)) // A page always encodes.
	}
	return res
}

// AlterLosses, a kvorum extension, accepts or removes the losses that an operator has reviewed. An accepted loss leads to a regular unclean recovery,
// which gives up no replica. Repeating a request is harmless.
func AlterLosses(in Input, req *protocol.DocumentRequest) (Decision, *protocol.DocumentResponse) {
	res := req.ResponseKind().(*protocol.DocumentResponse)
	d, err := alterLosses(in, req)
	res.ErrorCode, res.ErrorMessage = report(err)
	return d, res
}

func alterLosses(in Input, req *protocol.DocumentRequest) (d Decision, _ *errcode.Error) {
	if err := in.Caller.authorizeCluster(opAlter); err != nil {
		return d, err
	}
	var c loss.Change
	if err := req.Decode(&c); err != nil {
		return d, err
	}
	if err := losses.CheckChange(req.Subject, c, func(key loss.Key) (loss.Loss, bool) { return losses.Get(in.Image, key) }); err != nil {
		return d, err
	}
	for _, l := range c.Losses {
		awaitsOperator := l.Cause.Unaccepted() && !l.Overtaken // CheckChange has compared l with the table.
		switch {
		case !losses.Table.Has(in.Image, l.Key):
		case req.Subject == loss.AcceptSubject && awaitsOperator && hasClone(in, l):
			return Decision{}, errcode.New(errcode.InvalidRequest, "Two processes claim a broker of partition %s, and the registered one may be an "+
				"outdated copy. Run `kvorum cluster health`, and stop the copy before you accept the loss.", l.Subject())
		case req.Subject == loss.AcceptSubject:
			if l.Accepted = true; awaitsOperator {
				d.Records = append(d.Records, losses.Table.Put(l.Key, l))
				d.Recover = append(d.Recover, PartitionKey{l.TopicID, l.Partition})
			}
		case awaitsOperator:
			return Decision{}, errcode.New(errcode.InvalidRequest, "Partition %s is offline. Accept its loss before you clear it.", l.Subject())
		default:
			d.Records = append(d.Records, losses.Table.Delete(l.Key))
		}
	}
	return d, nil
}

// hasClone reports whether a second process claims a replica of the partition of an unaccepted loss. That process may have the missing records.
func hasClone(in Input, l loss.Loss) bool {
	return slices.ContainsFunc(in.Image.Partition(l.TopicID, l.Partition).Replicas, func(id kafka.BrokerID) bool {
		_, cloned := in.Clones[id]
		return cloned
	})
}
