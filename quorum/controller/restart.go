package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/planted"
	"kvorum/metadatalog/image"
	"kvorum/protocol"
)

// restart describes which records a new incarnation of a broker has retained. The zero value is a restart after an unclean shutdown.
type restart struct {
	// retained is true if the broker has every record that it has acknowledged, except in the topics in lost.
	retained bool
	lost     map[string]bool
	// rebooted is true if the retained records have had to survive a power loss.
	rebooted bool
	// outdated is true if the broker runs on a copy of its directories, and the previous incarnation has served from other files.
	outdated bool
}

// restartOf evaluates what a registration states about the previous incarnation, which is nil if the broker is not registered.
func restartOf(in Input, previous *image.Broker, req *kmsg.BrokerRegistrationRequest) restart {
	if previous == nil {
		return restart{}
	}
	if req.Version >= 3 && kafka.BrokerEpoch(req.PreviousBrokerEpoch) == previous.Epoch || planted.Is(planted.IgnoreUncleanShutdown) {
		return restart{retained: true}
	}
	if runsOnCopy(in, previous, req) {
		return restart{outdated: true}
	}
	flushed, ok := protocol.FlushedLogsIn(req)
	if !ok || flushed.Epoch != previous.Epoch {
		return restart{}
	}
	r := restart{retained: true, rebooted: flushed.Rebooted, lost: map[string]bool{}}
	for _, topic := range flushed.Except {
		r.lost[topic] = true
	}
	return r
}

// runsOnCopy reports whether a broker claims a directory of the previous incarnation, although that one used other files. Either the two processes ran at
// the same time, or the files are from an earlier epoch. The epoch is no proof if the previous incarnation may never have learned of its registration.
func runsOnCopy(in Input, previous *image.Broker, req *kmsg.BrokerRegistrationRequest) bool {
	host, cloned := in.Clones[previous.ID]
	served := !previous.Fenced || previous.InControlledShutdown
	older := req.Version >= 3 && req.PreviousBrokerEpoch >= 0 && kafka.BrokerEpoch(req.PreviousBrokerEpoch) < previous.Epoch
	return SharesDirectory(previous, req) && (cloned && host == in.Caller.Host && !provesExit(previous, req) || served && older)
}

// SharesDirectory reports whether a registration claims one of a broker's log directories.
func SharesDirectory(b *image.Broker, req *kmsg.BrokerRegistrationRequest) bool {
	return slices.ContainsFunc(req.LogDirs, func(dir [16]byte) bool { return slices.Contains(b.Directories, dir) })
}

// provesExit reports whether a registration shows that the previous incarnation has exited, so that its session need not expire. A broker that has not
// rebooted holds the locks of the very files that the previous process wrote. After a reboot, the machine could be a clone of one that still runs.
func provesExit(previous *image.Broker, req *kmsg.BrokerRegistrationRequest) bool {
	flushed, ok := protocol.FlushedLogsIn(req)
	return ok && !flushed.Rebooted && flushed.Epoch == previous.Epoch
}

// restarted removes a new incarnation of a broker from every ISR. A replica that may have lost records also leaves the ELR (handleBrokerShutdown).
func (p *partitionPass) restarted(id kafka.BrokerID, r restart) {
	for _, member := range []func(*image.Partition) bool{inISR(id), inELR(id)} {
		for ref, base := range partitionsOf(p.img, id) {
			if part := p.current(ref, base); member(part) {
				p.restartReplica(id, r, ref, part)
			}
		}
	}
}

func (p *partitionPass) restartReplica(id kafka.BrokerID, r restart, ref partitionRef, part *image.Partition) {
	c := p.changeAs(removing(id), ref, part)
	if r.outdated && len(without(knownInSync(part), []kafka.BrokerID{id})) == 0 { // No other replica can show what the copy lacks.
		p.withhold(ref, part, shortfall{from: kafka.NoOffset, to: kafka.NoOffset, outdated: true})
	}
	switch {
	case !r.retained, r.lost[ref.topic.Name], r.rebooted && !(p.rules.elr && c.recovers()):
		c = p.changeAs(uncleanShutdown(id), ref, part)
	case r.rebooted:
		c.rebooted = id
	case !slices.Contains(part.ISR, id):
		return
	}
	p.allowUnclean(c)
	p.apply(ref, c)
}

// needsWitness reports whether a member of the ELR is elected only after its log has been compared with another replica's. That applies after a power loss,
// because a disk that has lost flushed records looks the same as one that has not. Such a replica is in both the ELR and the last known ELR. A single
// replica can have no witness.
func (c *partitionChange) needsWitness(id kafka.BrokerID) bool {
	return c.recovers() && len(c.replicas) > 1 && id != c.compared && (id == c.rebooted || slices.Contains(c.old.LastKnownELR, id))
}

// witnessed reports whether a member of the ELR is online together with another replica. The best of their logs then has every committed record, even if
// one disk has lost some, provided that both replicas were in sync. No witness is needed if no other replica can return with those records.
func (c *partitionChange) witnessed(img *image.Image, part *image.Partition) bool {
	online := len(part.Replicas) - len(c.unavailable(part.Replicas))
	mayTestify := func(id kafka.BrokerID) bool {
		firstCopy := slices.Contains(part.Adding, id) && !slices.Contains(part.ELR, id) && !slices.Contains(part.LastKnownELR, id)
		return img.Broker(id) != nil && !firstCopy
	}
	return slices.ContainsFunc(part.ELR, c.mayLead) && (online >= 2 || !slices.ContainsFunc(c.awaited(img, part), mayTestify))
}
