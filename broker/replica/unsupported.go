package replica

import (
	"fmt"
	"strings"

	"kvorum/internal/kafka"
	"kvorum/internal/problem"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
)

// errTiered is the response to every request for a replica of a tiered topic while this broker has tiered storage disabled.
var errTiered = errcode.New(errcode.KafkaStorageError, "the topic has remote.storage.enable=true, but tiered storage is disabled on this broker")

// refuseTiered takes a replica of a tiered topic offline without changing its files. It assigns the replica to the lost directory, so that the
// controllers remove it from the ISR and elect another leader immediately. The caller must hold openMu.
func (p *Partition) refuseTiered(a assignment, im *image.Image) {
	if p.refused() {
		return
	}
	p.stop(errTiered)
	p.wasRefused = true
	p.owner.logger.Error("replica is offline; set kvorum.remote.storage.url and restart the broker", "partition", p.name, "error", errTiered)
	if a.state.Directory(p.owner.self) != kafka.DirectoryLost && !im.MetadataVersion().Before(image.MV37IV2) {
		p.owner.dirAssignments.assign(p, kafka.DirectoryLost)
	}
}

// refused reports whether the replica is offline because its topic is tiered.
func (p *Partition) refused() bool { return p.fault() == error(errTiered) }

// endRefusal allows a replica that refuseTiered took offline to take a role again. The caller must hold openMu.
func (p *Partition) endRefusal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gone == error(errTiered) {
		p.gone = nil
	}
}

// applyTiering takes an open replica offline if its topic has become tiered, and brings a replica back if its topic no
// longer is.
func (ps *Partitions) applyTiering(p *Partition, im *image.Image, set *settings) {
	tiered := set.of(p.name.Topic).log.TieringUnavailable
	if tiered == p.refused() {
		return
	}
	p.openMu.Lock()
	defer p.openMu.Unlock()
	p.openAndApply(p.pendingIn(im, set))
	if dir, ok := ps.dirs.DirectoryOf(p.name); ok && !tiered && !im.MetadataVersion().Before(image.MV37IV2) {
		ps.dirAssignments.assign(p, dir) // The image may not show the assignment to the lost directory yet.
	}
}

// SupportProblems reports the replicas whose topic has configs that this broker cannot apply.
func (ps *Partitions) SupportProblems() []problem.Problem {
	var found []problem.Problem
	set := ps.newSettings(ps.image.Load())
	for _, p := range ps.Hosted() {
		report := func(warning bool, summary, impact, remedy string) {
			found = append(found, problem.Problem{
				Kind: problem.UnsupportedPartition, Warning: warning, Summary: summary, Impact: impact, Remedy: remedy, Partitions: []string{p.name.String()},
			})
		}
		switch s := set.of(p.name.Topic).support; {
		case set.of(p.name.Topic).log.TieringUnavailable:
			report(false, "replicas of topics with remote.storage.enable=true are offline, because tiered storage is disabled on this broker",
				"This broker neither leads nor follows these partitions. Their local and remote segments are unchanged.",
				"Set kvorum.remote.storage.url to the cluster's bucket and restart this broker, or reassign the replicas with `kvorum partitions move`.")
		case len(s.InvalidCleanup) > 0:
			report(true, fmt.Sprintf("kvorum cannot parse the value of the topic config %s", strings.Join(s.InvalidCleanup, ", ")),
				"Retention and compaction are suspended on this broker, so these partitions continue to grow.",
				"Set a valid value, or reassign the replicas to Apache Kafka brokers.")
		case len(s.Ignored) > 0:
			report(true, fmt.Sprintf("kvorum does not recognize the topic config %s, or cannot parse its value", strings.Join(s.Ignored, ", ")),
				"This broker ignores the config, so it may behave differently from Apache Kafka brokers.",
				"Delete or correct the config, or reassign the replicas to Apache Kafka brokers.")
		}
	}
	return found
}
