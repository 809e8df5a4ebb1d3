package metadata

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/admin/internal/conn"
	"kvorum/broker/quorumrecovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// RecoveryBroker describes a registered broker's position in the metadata log.
type RecoveryBroker struct {
	ID kafka.BrokerID `json:"id"`
	// Offset is the last metadata offset that the broker has applied, or -1 if it is unknown. Why explains a missing response, or how the offset was
	// determined without one.
	Offset kafka.Offset `json:"offset"`
	Why    string       `json:"why,omitempty"`
	// Fenced reports whether the broker was already fenced before the quorum was lost.
	Fenced bool `json:"fenced"`

	address string                   // the address at which it responded
	answer  *quorumrecovery.Response // nil for an Apache Kafka broker or a combined node
	denied  bool                     // the principal is not authorized for RecoverQuorum on any listener
	// stopped is true if the broker's log directory was specified. lostMetadata is true if that directory has no metadata log, so the broker may have
	// applied any number of records that no copy has.
	stopped, lostMetadata bool
}

// checkBrokers collects the brokers' metadata offsets and logs, and evaluates the selected copy against them.
func (p *RecoveryPlan) checkBrokers(ctx context.Context, a conn.Access, r *Recovery) error {
	// The queries end with the slowest broker, so a time after them would understate the period whose changes may be lost.
	queried := time.Now()
	p.image, p.Brokers, p.Unverified = p.selected, queryBrokerOffsets(ctx, a, p.knownBrokers(), r.Lost), nil
	for i := range p.Brokers {
		b := &p.Brokers[i]
		if b.answer != nil {
			p.highestEpoch = max(p.highestEpoch, b.answer.Heard)
			p.LastAnswerMs = max(p.LastAnswerMs, queried.UnixMilli()-b.answer.SilentMs)
		}
		if b.Offset == kafka.NoOffset {
			p.readStopped(b, slices.Contains(r.Lost, b.ID))
		}
	}
	p.evaluate(r)
	p.ends = queryLogEnds(ctx, a, p, p.selected, p.latest)
	logs := p.locateLogs(queryRetainedLogs(ctx, a, p))
	if err := p.relocate(logs, p.countUnplacedLosses(r.Lost)); err != nil {
		return err
	}
	if len(p.Relocated) > 0 { // The partitions can now have replicas that neither copy has.
		p.ends = queryLogEnds(ctx, a, p, p.image)
	}
	p.countLogJumps()
	p.findMissing(logs, r.AcceptLoss)
	p.settle()
	return nil
}

// readStopped describes an unresponsive broker from its log directories, if the operator specified any. A broker without a metadata log or without
// partitions counts as gone if the operator declared it lost. So does a broker whose disks were replaced.
func (p *RecoveryPlan) readStopped(b *RecoveryBroker, lost bool) {
	node := kafka.NodeID(b.ID)
	bare := func(is func(kafka.DirectoryID) bool) bool {
		return slices.ContainsFunc(p.bare, func(d logDirectory) bool { return d.meta.NodeID == node && is(d.meta.DirectoryID) })
	}
	// If the same directory is specified both with and without a metadata log, the one with the log is an old copy.
	own := slices.IndexFunc(p.Copies, func(c RecoveryCopy) bool {
		return c.stoppedNode && c.node == node && !bare(func(id kafka.DirectoryID) bool { return id == c.directory })
	})
	empty := own >= 0 && p.showsNoReplicas(b.ID)
	switch {
	case empty && lost:
		b.Why = "its metadata was read, and its partitions are declared lost"
	case empty:
		b.stopped, b.Offset, b.Why = true, p.Copies[own].EndOffset-1, "is stopped; its metadata was read, but the specified directories contain no partitions"
		p.Unverified = append(p.Unverified, b.ID)
	case own >= 0:
		b.stopped, b.Offset, b.Why = true, p.Copies[own].EndOffset-1, "is stopped, and its copy was read"
	case !lost && p.survivesBare(b.ID):
		b.stopped, b.lostMetadata, b.Why = true, true, "is stopped, and has its partitions but no metadata log"
	case !lost && bare(func(kafka.DirectoryID) bool { return true }):
		b.Why = "the specified log directories contain no partitions and no metadata log"
	}
}

// Stopped reports whether the broker is not running and its log directory was read instead.
func (b *RecoveryBroker) Stopped() bool { return b.stopped }

// lostBrokerTimeout is the timeout for a broker that was declared lost. If the broker responds anyway, its response counts.
const lostBrokerTimeout = time.Second

// queryBrokerOffsets queries the metadata offset of each broker.
func queryBrokerOffsets(ctx context.Context, a conn.Access, brokers []*image.Broker, lost []kafka.BrokerID) []RecoveryBroker {
	result := make([]RecoveryBroker, len(brokers))
	var group errgroup.Group
	group.SetLimit(conn.NodeConcurrency)
	for i, b := range brokers {
		access := a
		if slices.Contains(lost, b.ID) {
			access.Timeout = min(a.Timeout, lostBrokerTimeout)
		}
		group.Go(func() error {
			result[i] = queryBrokerOffset(ctx, access, b)
			return nil
		})
	}
	_ = group.Wait() // the goroutines return no errors
	return result
}

// queryBrokerOffset reads a broker's metadata offset from its ApiVersions response (docs/internals/design/0003-applied-offset.md), using the first listener
// that responds.
func queryBrokerOffset(ctx context.Context, a conn.Access, b *image.Broker) RecoveryBroker {
	result := RecoveryBroker{ID: b.ID, Offset: kafka.NoOffset, Fenced: b.Fenced}
	addresses := make([]string, len(b.Endpoints))
	for i, e := range b.Endpoints {
		addresses[i] = kafka.HostPort(e.Host, e.Port)
	}
	type reportedOffset struct {
		offset  kafka.Offset
		address string
		answer  *quorumrecovery.Response
	}
	at, failed := conn.FirstSuccess(ctx, addresses, func(ctx context.Context, address string) (none reportedOffset, err error) {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = conn.ClientID, "1"
		resp, err := conn.Send[*kmsg.ApiVersionsResponse](ctx, address, a.Timeout, req, a.ConnectOptions()...)
		if err != nil {
			return none, err
		}
		if resp.FinalizedFeaturesEpoch < 0 {
			return none, errors.New("the broker has not loaded any metadata since it started")
		}
		reported := reportedOffset{offset: kafka.Offset(resp.FinalizedFeaturesEpoch), address: address}
		switch response, _, err := sendRecovery(ctx, a, address, quorumrecovery.Request{Do: quorumrecovery.Look}); {
		case err == nil:
			reported.answer = &response
		case recoveryDenied(err): // another listener can map the same credentials to an authorized principal
			return none, err
		}
		return reported, nil
	}, func(reportedOffset) {})
	if failed != nil {
		result.Why, result.denied = conn.Reasons(addresses, failed), slices.ContainsFunc(failed, recoveryDenied)
		return result
	}
	result.Offset, result.address, result.answer = at.offset, at.address, at.answer
	return result
}
