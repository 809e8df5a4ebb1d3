package broker

import (
	"maps"
	"slices"
	"time"

	"kvorum/broker/lifecycle/core"
	"kvorum/broker/mirroring/health"
	"kvorum/internal/problem"
	"kvorum/metadatalog/losses"
	"kvorum/protocol/mirror"
)

// Problems collects what this node reports to `kvorum cluster health`. Every source must be safe for concurrent use and
// must not block, also while the broker is starting or fenced. A source may return one problem per partition, because
// problems with the same text are merged.
func (b *Broker) Problems() []problem.Problem {
	all := slices.Concat(b.replicas.TruncationGuard().Problems(), b.replicas.LossProblems(), b.replicas.SupportProblems(), b.faults.Problems(), b.diskProblems())
	all = slices.Concat(all, b.configProblems(), b.tieringProblems(), b.dirs.TieringProblems(), b.telemetry.Problems())
	all = slices.Concat(all, retentionHoldProblems(b.visible.Load()), b.scrubber.Problems(), losses.Problems(b.Ledger().Kept()))
	all = slices.Concat(all, b.dirs.Retention.Problems(), b.replicas.IncompleteProblems(), b.strays.Problems(), b.replicas.Repairs().Problems())
	all = slices.Concat(all, losses.BrokerProblems(b.visible.Load()), b.replicas.ReassignmentProblems(), b.shares.Problems(), b.plainPasswordProblems())
	for _, topic := range slices.Sorted(maps.Keys(b.stateLogs)) {
		all = append(all, b.stateLogs[topic].Problems()...)
	}
	if b.cfg.NodeProblems != nil {
		all = append(all, b.cfg.NodeProblems()...)
	}
	if b.fetcher != nil {
		all = append(all, b.fetcher.Problems()...)
	}
	all = append(all, b.mirrorProblems()...) // They come last, so that they are omitted first from a report that is too long.
	return append(all, b.scrubber.Recall(all, b.rechecking)...)
}

// rechecking reports whether the slow check that finds a kind of problem has no result yet.
func (b *Broker) rechecking(kind problem.Kind) bool {
	switch {
	case b.State() != core.Running:
		return true
	case kind.ConcernsMirror():
		return health.Rechecking(b.describeMirrors(mirror.Query{}), time.Since(b.startedAt).Milliseconds())
	case kind == problem.BucketPrefixShared:
		return b.backup != nil && b.backup.Stats().MetadataRounds < 2 // The first round only sets the time after which another cluster's heartbeat counts.
	}
	return b.remote != nil && b.remote.Rechecking()
}

func (b *Broker) mirrorProblems() []problem.Problem {
	return health.Problems(b.describeMirrors(mirror.Query{}), b.mirroring.InvalidEntries(), time.Now().UnixMilli())
}
