package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Coverage counts what happened, by name.
type Coverage map[string]int

// Events are what a set of runs has to have seen; one that is never seen means
// that the world does not do what it says.
var Events = []string{
	"commit acknowledged", "commit refused under min ISR", "coordinator began", "coordinator had to prove itself",
	"live offsets compared with replayed ones", "member assigned", "member committed", "member committed too late", "offset shown",
	"assigned to a member of application", "assigned to a member of consumers", "subscriber gone",
	"zombie coordinator appended", "zombie coordinator showed an offset",
	"aborted records hidden", "acknowledged", "committed records read", "epochs used up", "late marker refused", "late marker of a fenced coordinator",
	"marker without a leader", "offset of a transaction shown", "partition of a transaction verified", "producer fenced",
	"transaction aborted", "transaction committed", "transaction coordinator began", "transactional producer began", "active controller", "all lost power",
	"append refused by the state machine", "broker killed", "broker lost power", "broker paused", "clock jumped",
	"consumer asked an older leader", "consumer followed a leader", "consumer read", "consumer sought the end", "end not known yet",
	"controlled shutdown", "controller killed", "controllers all gone", "dial refused", "dial unanswered", "divergence told",
	"duplicate recognised", "everything killed", "fenced on proof of death", "follower truncated",
	"ISR change proposed", "leader began", "looked dead", "message delayed", "message lost on a cut link", "message outlived its sender",
	"metadata from a peer", "min ISR changed", "partition flushed", "partitioned", "peer's answer damaged", "peer of another cluster",
	"peer of another history", "peer with uncommitted metadata", "preferred leaders asked for",
	"produce refused under min ISR", "produce retried", "proposal lost", "raft election", "segment torn", "served from the last image",
	"zombie leader appended",
	"disk failed", "election that may lose data", "log ends not told", "log ends told", "no log made by an unconfirmed image",
	"proposal outlived a replica", "proposed replica lost power", "replica added", "replica removed", "second process refused",
	"change of the quorum asked for again", "change of the quorum taken back", "controller got a vote",
	"controller killed around a change of the quorum", "controller removed", "late step of the quorum refused",
	"lead of the quorum handed over", "quorum changed", "removed controller began anew",
	"broker followed a new quorum", "broker met a lost controller", "lost controllers came back", "new quorum begun", "recovery given up",
	"share coordinator began", "share group set anew", "share-partition loaded", "share state not written", "share state pruned",
	"late leader refused by a share coordinator", "late share state refused", "late share-partition refused",
	"lock of a shared record expired", "shared record buried", "shared records acknowledged", "sharer came too late", "sharer gone",
	"coordinator heard late of its successor", "index written back before its log",
	"full stop", "disk replaced", "stale disk restored", "partition directory removed", "lost log detected", "replica given up",
	"records lost on every disk", "truncated records set aside", "committed records set aside", "earlier batch recognised",
}

// Add adds the counts of another run.
func (c Coverage) Add(other Coverage) {
	for name, n := range other {
		c[name] += n
	}
}

// Missing are the Events that never happened.
func (c Coverage) Missing() []string {
	var none []string
	for _, name := range Events {
		if c[name] == 0 {
			none = append(none, name)
		}
	}
	return none
}

// String is a table, one event a line.
func (c Coverage) String() string {
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(c)) {
		fmt.Fprintf(&out, "%12d  %s\n", c[name], name)
	}
	return out.String()
}
