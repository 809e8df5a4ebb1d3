package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvorum/integration/sim/internal/fault"
)

// Coverage counts events by name.
type Coverage map[string]int

// Events lists the events that a set of runs must cover. An event that never occurs means that the simulator does not exercise a case that it claims
// to.
var Events = []string{
	"commit acknowledged", "commit rejected under min ISR", "group coordinator elected", "group coordinator elected unconfirmed",
	"live offsets compared with replayed ones", "member assigned", "member committed", "member committed with a stale generation",
	"offset fetched", "assigned to a member of application", "assigned to a member of consumers", "subscriber left",
	"zombie coordinator appended", "zombie coordinator returned an offset", "aborted records hidden", "acknowledged", "committed records read",
	"producer epochs exhausted", "late marker rejected", "late marker of a fenced coordinator", "marker without a leader",
	"late marker not confirmed", "open transaction verified",
	"transactional offset fetched", "partition of a transaction verified", "producer fenced", "transaction aborted", "transaction committed",
	"transaction coordinator elected", "transactional producer initialized", "active controller", "all lost power",
	"append rejected by the state machine", "broker killed", "broker lost power", "broker paused", "clock jumped",
	"consumer reached a stale leader", "consumer followed a leader", "consumer read", "consumer listed the end offset",
	"end offset not available yet", "controlled shutdown", "controller killed", "all controllers killed", "dial refused", "dial timed out",
	"divergence reported", "duplicate batch detected", "everything killed", "fenced on proof of death", "follower truncated",
	"ISR change proposed", "leader elected", "looked dead", "message delayed", "message lost on a cut link", "message outlived its sender",
	"metadata from a peer", "min ISR changed", "partition flushed", "partitioned", "corrupt peer response", "peer of another cluster",
	"peer with a diverged log", "peer with uncommitted metadata", "preferred election requested", "produce rejected under min ISR",
	"produce retried", "proposal lost", "raft election", "segment torn", "served from the last image", "zombie leader appended", "disk failed",
	"election that may lose data", "log ends not reported", "log ends reported", "log creation deferred by an unconfirmed image",
	"proposal outlived a replica", "proposed replica lost power", "replica added", "replica removed", "second process rejected",
	"quorum change retried", "quorum change reversed", "controller promoted to voter", "controller killed during a quorum change",
	"controller removed", "late membership change rejected", "quorum leadership transferred", "quorum changed", "removed controller reformatted",
	"broker followed a new quorum", "broker reached a lost controller", "lost controllers returned", "new quorum started", "recovery abandoned",
	"share coordinator elected", "share group offsets reset", "share-partition loaded", "share state write failed", "share state pruned",
	"share coordinator fenced a leader epoch", "share coordinator fenced a state epoch", "stale share-partition stopped",
	"acquisition lock expired", "dead letter written", "share records acknowledged", "share acknowledgement rejected", "share consumer left",
	"coordinator resignation delayed", "index written back before its log", "full stop", "disk replaced", "stale disk restored",
	"partition directory removed", "lost log detected", "replica given up", "records lost on every disk", "truncated records set aside",
	"committed records set aside", "earlier batch deduplicated", "disk stalled", "disk low on space", "follower slowed down", "false accusation",
	"broker demoted", "fenced as unreachable", "slow follower removed", "acks=1 withheld by a deposed leader",
	"records restored from the WAL", "WAL checkpointed", "WAL drained", "stopped before a flush", "lost tail accepted", "lost tail recorded",
}

// BalancerEvents returns the events that a set of runs with the balancer must cover. They include every fault of the other runs during a move.
func BalancerEvents() []string {
	events := []string{
		"move started", "leader move started", "move completed", "move canceled", "move off a lost broker", "move taken over by the operator",
		"replica removed", "replica of __consumer_offsets moved", "replica of __transaction_state moved", "replica of __share_group_state moved",
		"throttle set by the balancer", "throttle set by the operator", "broker joined", "broker lost for good", "broker decommissioned",
		"balancer accepted pause", "balancer accepted resume", "balancer accepted start-maintenance", "balancer accepted cancel-decommission",
		"controller killed during a move", "brokers killed during a move", "quorum recovered during a move", "quorum changed", "load not reported",
		"balancer result delayed", "disk usage grew", "partition became hot", "balancer converged",
	}
	for kind := fault.KillBroker; kind <= fault.AccuseFalsely; kind++ {
		events = append(events, duringMove(kind))
	}
	return events
}

// DeletionEvents lists the events that a set of runs with deletions must cover.
var DeletionEvents = []string{
	"retention changed", "cleanup policy changed", "config outdated on a broker", "clock jumped", "log start offset damaged", "broker away for long",
	"records deleted on request", "records expired", "deletion not confirmed", "records expired without a confirmation", "log compacted",
	"tombstones or markers purged", "follower truncated", "broker lost power", "replica added", "follower restarted at the leader's start",
	"stale replica rebuilt", "prefix fetched again", "leader resigned for a prefix", "deleted offsets reused after an unclean election",
	"records expired under a broker's own defaults", "retention suspended", "retention resumed", "reassigned log kept as a stray", "stray removed",
	"WAL checkpointed", "stopped before a flush",
}

// TieringEvents lists the events that a set of runs of a tiered partition must cover.
var TieringEvents = []string{
	"broker killed", "broker lost power", "segment torn", "replica replaced", "crash during a copy", "crash during an expiration", "bucket outage",
	"metadata partition offline", "catalog delayed", "controllers lost", "clean election", "unclean election", "truncation below the local start",
	"records deleted", "copying disabled", "tiering disabled", "segments discarded", "local segments deleted", "log start raised", "upload failed",
	"copy finished after its writer timed out", "record dropped by the catalog", "abandoned copy deleted",
	"deposed leader uploaded", "deposed leader expired segments", "required bootstrap", "optional bootstrap",
	"object lost", "local segment retained", "defective copy deleted", "retention held", "clock changed", "prefix copied", "leader waits for a longer replica",
	"log start damaged", "prefix restored", "catalog checkpoint outdated", "leader epochs downloaded",
}

// MirroringEvents lists the events that a set of runs of a mirrored partition must cover.
var MirroringEvents = []string{
	"batches mirrored", "source unreachable", "source compacted", "source records deleted", "unclean election", "gap accepted", "divergence truncated",
	"election while mirroring", "election while sealing", "election while promoted", "replica restarted", "replica replaced", "destination compacted",
	"transaction aborted by a failover", "record produced after the promotion", "replica lost power", "segment torn",
	"append failed", "prefetch used", "prefetch discarded", "response appended after a source truncation",
}

// duringMove returns the event for a fault that starts while the balancer is moving a replica.
func duringMove(kind fault.Kind) string { return "during a move: " + kind.String() }

// Add adds the counts of another run.
func (c Coverage) Add(other Coverage) {
	for name, n := range other {
		c[name] += n
	}
}

// Missing returns the events that never occurred.
func (c Coverage) Missing(events []string) []string {
	var none []string
	for _, name := range events {
		if c[name] == 0 {
			none = append(none, name)
		}
	}
	return none
}

// String formats the counts as a table with one event per line.
func (c Coverage) String() string {
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(c)) {
		fmt.Fprintf(&out, "%12d  %s\n", c[name], name)
	}
	return out.String()
}
