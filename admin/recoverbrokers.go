package admin

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kvorum/broker/recovery"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// RecoveryBroker is how far a registered broker is in the metadata.
type RecoveryBroker struct {
	ID kafka.BrokerID `json:"id"`
	// Offset is the last one that it acts by, -1 if it does not answer; Why says why not, or how else
	// that is known.
	Offset kafka.Offset `json:"offset"`
	Why    string       `json:"why,omitempty"`
	// Fenced is whether it was gone before the controllers were.
	Fenced bool `json:"fenced"`

	address string           // at which it answers
	answer  *recovery.Answer // nil if it is not kvorum's, or a controller as well
	// stopped is true if the broker's log directory was named. lostMetadata is true if that directory has no metadata
	// log, so that the broker may have acted on any number of records that no copy has.
	stopped, lostMetadata bool
}

// look asks the brokers how far they are, and says what that means for the copy that is taken.
func (p *RecoveryPlan) look(ctx context.Context, a Access, r *Recovery) {
	p.Brokers, p.Unverified = a.hearBrokers(ctx, p.image, r.Lost), nil
	now := time.Now()
	for i := range p.Brokers {
		b := &p.Brokers[i]
		if b.answer != nil {
			p.heard = max(p.heard, b.answer.Heard)
			p.LastAnswerMs = max(p.LastAnswerMs, now.UnixMilli()-b.answer.SilentMs)
		}
		if b.Offset == kafka.NoOffset {
			p.readStopped(b, slices.Contains(r.Lost, b.ID))
		}
	}
	p.judge(r)
	p.ends = a.askEnds(ctx, p)
	p.settle()
}

// readStopped describes a broker that does not answer by its log directories, if the operator named any. A broker
// without a metadata log or without partitions remains gone if the operator gave it up (lost). So does a broker whose
// disks were replaced.
func (p *RecoveryPlan) readStopped(b *RecoveryBroker, lost bool) {
	node := kafka.NodeID(b.ID)
	bare := func(is func(kafka.DirectoryID) bool) bool {
		return slices.ContainsFunc(p.bare, func(d bareDirectory) bool { return d.meta.NodeID == node && is(d.meta.DirectoryID) })
	}
	// If the same directory is named both with and without a metadata log, the one with the log is an old copy of it.
	own := slices.IndexFunc(p.Copies, func(c RecoveryCopy) bool {
		return c.whole && c.node == node && !bare(func(id kafka.DirectoryID) bool { return id == c.directory })
	})
	empty := own >= 0 && p.showsNoReplicas(b.ID)
	switch {
	case empty && lost:
		b.Why = "its metadata was read, and its partitions are given up"
	case empty:
		b.stopped, b.Offset, b.Why = true, p.Copies[own].EndOffset-1, "is stopped; its metadata was read, but the named directories hold no partitions"
		p.Unverified = append(p.Unverified, b.ID)
	case own >= 0:
		b.stopped, b.Offset, b.Why = true, p.Copies[own].EndOffset-1, "is stopped, and its copy was read"
	case !lost && p.survivesBare(b.ID):
		b.stopped, b.lostMetadata, b.Why = true, true, "is stopped, and has its partitions but no metadata log"
	case !lost && bare(func(kafka.DirectoryID) bool { return true }):
		b.Why = "the named log directories hold no partitions and no metadata log"
	}
}

// Stopped reports whether the broker does not run and its log directory was read instead.
func (b *RecoveryBroker) Stopped() bool { return b.stopped }

// lostPatience is how long a broker is waited for that was given up. It counts all the same if it answers.
const lostPatience = time.Second

// hearBrokers asks the brokers that an image knows how far they are.
func (a Access) hearBrokers(ctx context.Context, im *image.Image, lost []kafka.BrokerID) []RecoveryBroker {
	brokers := slices.Collect(im.Brokers())
	heard := make([]RecoveryBroker, len(brokers))
	var group errgroup.Group
	group.SetLimit(nodesAtOnce)
	for i, b := range brokers {
		asking := a
		if slices.Contains(lost, b.ID) {
			asking.Timeout = min(a.Timeout, lostPatience)
		}
		group.Go(func() error {
			heard[i] = asking.hearBroker(ctx, b)
			return nil
		})
	}
	_ = group.Wait() // there are none
	return heard
}

// hearBroker asks a broker for its image's offset, which is in the answer to ApiVersions
// (docs/internals/design/0003-applied-offset.md), at whichever of its listeners answers.
func (a Access) hearBroker(ctx context.Context, b *image.Broker) RecoveryBroker {
	heard := RecoveryBroker{ID: b.ID, Offset: kafka.NoOffset, Fenced: b.Fenced}
	addresses := make([]string, len(b.Endpoints))
	for i, e := range b.Endpoints {
		addresses[i] = kafka.HostPort(e.Host, e.Port)
	}
	type heardAt struct {
		offset  kafka.Offset
		address string
	}
	at, failed := first(ctx, addresses, func(ctx context.Context, address string) (none heardAt, err error) {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = clientID, "1"
		resp, err := ask[*kmsg.ApiVersionsResponse](ctx, address, a.Timeout, req, a.reach()...)
		if err != nil {
			return none, err
		}
		if resp.FinalizedFeaturesEpoch < 0 {
			return none, errors.New("it knows nothing of the cluster since its start")
		}
		return heardAt{kafka.Offset(resp.FinalizedFeaturesEpoch), address}, nil
	}, func(heardAt) {})
	if failed != nil {
		heard.Why = reasons(addresses, failed)
		return heard
	}
	heard.Offset, heard.address = at.offset, at.address
	if answer, _, err := a.askRecovery(ctx, at.address, recovery.Question{Do: recovery.Look}); err == nil {
		heard.answer = &answer
	}
	return heard
}
