package core

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/guardrail"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/minisr"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/replay"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/quorum/balancer"
	"kvorum/quorum/controller"
	"kvorum/quorum/voters"
)

// Event is an input to the core. It is one of the types below.
type Event interface{ event() }

// Leadership reports a change of Raft leadership.
type Leadership struct {
	// Term is the Raft term. It never decreases.
	Term uint64
	// Self is true if this node is the leader of the term.
	Self bool
}

// Claimed reports the outcome of the core's last Claim effect.
type Claimed struct {
	Term uint64
	// Accepted is false if another controller's claim came first.
	Accepted bool
	// Epoch is the KRaft epoch that the claim started. End is the log end offset right after the claim's batch.
	Epoch kafka.LeaderEpoch
	End   kafka.Offset
}

// Appended reports the outcome of the Append effect in flight. It is optional for an accepted append, which the core observes through Committed.
type Appended struct {
	// Accepted is true if the append was committed. Otherwise it was rejected or its outcome is unknown. In both cases this controller's pending state
	// is no longer valid.
	Accepted bool
}

// Committed carries committed batches that directly follow the previous ones.
type Committed struct{ Batches []byte }

// Loaded replaces the entire state with a snapshot. It occurs at startup and after the store has been replaced with another controller's.
type Loaded struct {
	Snapshot replay.Snapshot
}

// StoredClaim reports the latest committed claim in the store. A snapshot does not record the leader of its epoch, so this event is the only source of the
// leader if the claim's LeaderChange record precedes a loaded snapshot.
type StoredClaim struct {
	Epoch  kafka.LeaderEpoch
	Leader kafka.NodeID
}

// Request is an admin or broker request that the loop handles. It gets exactly one Reply.
type Request struct {
	ID     uint64
	Caller controller.Caller
	Body   kmsg.Request
	// ForwardID is zero unless a kvorum broker has forwarded the request.
	ForwardID protocol.ForwardID
	// Denied is the result of a failed authorization. It does not apply if the request has been executed, because it may have revoked its own permission.
	Denied *errcode.Error
	// Connection identifies the connection that the request arrived on, or is 0 if there is none.
	Connection uint64
	// DeadlineMs is when the client stops waiting. At that time the reply is REQUEST_TIMED_OUT, although the change may still be committed.
	DeadlineMs int64
	// Census is the result of balancer.TakeCensus for an AlterBalancer request. If it is nil, the loop takes the census itself.
	Census *balancer.Census
	// StaticMinISRs is the input of the same name for an UpdateFeatures request. See controller.Input.
	StaticMinISRs map[kafka.BrokerID]minisr.Report
	// logs holds the replica log ends that had to be queried before the request could be decided. It is nil until then.
	logs controller.LogEnds
	// reportsDueMs is when an election stops waiting for live replicas that have not reported their logs.
	reportsDueMs int64
	// receivedMs is when the loop first saw the request.
	receivedMs int64
}

// MigrationBatch is a batch of records that a ZooKeeper migration appends unmodified. It gets exactly one Reply, which has no Response.
type MigrationBatch struct {
	ID uint64
	// Epoch is the leader epoch in which the migration runs.
	Epoch   kafka.LeaderEpoch
	Records []record.Message
}

// Cancelled reports that the caller is no longer waiting for the reply.
type Cancelled struct{ ID uint64 }

// Fetched reports that a replica of the metadata log has all records below Offset.
type Fetched struct {
	Replica   kafka.NodeID
	Directory kafka.DirectoryID
	Offset    kafka.Offset
	// Steady is true if the replica fetches again as soon as it gets a response, as kvorum brokers do. Silence longer than a long poll then indicates a
	// problem.
	Steady bool
	// Applied is true if the replica is a broker that has applied all records below Offset.
	Applied bool
	// Arriving is true for the replica's first Fetch at Offset. Such a Fetch marks only the records below the replica's previous fetch offset as seen.
	// The next Fetch marks the rest.
	Arriving bool
}

// Fetches reports several fetches in one event, oldest first.
type Fetches []Fetched

// Probed reports the outcome of a Probe.
type Probed struct {
	// Broker, Epoch and Leader are copied from the Probe.
	Broker kafka.BrokerID
	Epoch  kafka.BrokerEpoch
	Leader kafka.LeaderEpoch
	// Applied is the last offset in the broker's metadata cache.
	Applied kafka.Offset
	// Problem explains why there is no usable response. It is empty on success.
	Problem string
}

// Applied reports that the broker in this process has applied all records below End. Unlike remote brokers, it does not have to be probed.
type Applied struct {
	Broker kafka.BrokerID
	End    kafka.Offset
}

// ConnectionEnded reports that a connection on which a broker registered or sent heartbeats has closed.
type ConnectionEnded struct {
	Connection uint64
	// ByPeer is true if the peer closed or reset the connection. It is false if this controller closed it or the network timed out.
	ByPeer bool
}

// Dialed reports the outcome of a Dial.
type Dialed struct {
	// Broker, Epoch and Number are copied from the Dial.
	Broker kafka.BrokerID
	Epoch  kafka.BrokerEpoch
	Number uint64
	// Answers holds one result per address in the Dial, in the same order.
	Answers []DialAnswer
}

// DialAnswer is the result of dialing one address.
type DialAnswer struct {
	// Reached is the IP address and port that accepted the connection, or empty if none did.
	Reached string
	// Responded is true if, during a liveness check, the process sent any data or closed the connection within Dial.LivenessTimeoutMs.
	Responded bool
	// Refused is true if the connection attempt was reset. Any other failure, in particular a timeout, counts as no response.
	Refused bool
}

// LogsReported reports the outcome of a LogQuery.
type LogsReported struct {
	// Broker and Round are copied from the LogQuery.
	Broker kafka.BrokerID
	Round  uint64
	// Logs holds the log end of each replica that the broker reported.
	Logs map[controller.PartitionKey]controller.LogEnd
	// Problem explains why the broker reported nothing. It is empty on success.
	Problem string
}

// Membership reports the directory ID of each Raft voter. A controller that was replaced after losing its disk has a new directory ID.
type Membership struct {
	Directories map[kafka.NodeID]kafka.DirectoryID
	// Observers are the non-voting members. Only the Raft leader knows them.
	Observers []Observer
	// Changes is true once dynamic reconfiguration is enabled, which means that all controllers support it.
	Changes bool
}

// Observer is a non-voting member of the Raft group.
type Observer struct {
	voters.Controller
	// RaftAddress is the host:port of the observer's Raft listener, or empty if it is unknown.
	RaftAddress string
}

// QuorumChanged reports the outcome of Effects.Quorum.
type QuorumChanged struct {
	// Problem explains why the step failed. It is empty on success.
	Problem string
}

// BalancerResult reports the outcome of Effects.Balancer.
type BalancerResult struct{ Result *balancer.Result }

// Tick reports that time has passed. The core requests it with Effects.WakeAtMs.
type Tick struct{}

func (Leadership) event()      {}
func (Claimed) event()         {}
func (Appended) event()        {}
func (Committed) event()       {}
func (Loaded) event()          {}
func (StoredClaim) event()     {}
func (Request) event()         {}
func (MigrationBatch) event()  {}
func (Cancelled) event()       {}
func (Fetched) event()         {}
func (Fetches) event()         {}
func (Probed) event()          {}
func (Applied) event()         {}
func (Membership) event()      {}
func (QuorumChanged) event()   {}
func (ConnectionEnded) event() {}
func (Dialed) event()          {}
func (LogsReported) event()    {}
func (BalancerResult) event()  {}
func (Tick) event()            {}

// Effects is the work that the shell must do after a step. At most one claim and one append are in flight at any time.
type Effects struct {
	// Claim, if set, is a claim of a Raft term to propose.
	Claim *Claim
	// Append, if set, holds batches to propose as a conditional append.
	Append *Append
	// Replies are the replies to send, in any order.
	Replies []Reply
	// Probes are the probes to send. Each results in a Probed event. At most one is in flight per broker.
	Probes []Probe
	// Dials are the dials to make. Each results in a Dialed event. At most one is in flight per broker incarnation.
	Dials []Dial
	// LogQueries are the queries to send. Each results in a LogsReported event. At most one is in flight per broker.
	LogQueries []LogQuery
	// Quorum, if set, is a Raft membership step to execute. It results in a QuorumChanged event. At most one is in flight.
	Quorum *voters.Step
	// Balancer, if set, is a task to run off the loop with the brokers' loads. It results in a BalancerResult event. At most one is in flight per epoch.
	Balancer *balancer.Task
	// State is the new public state, or nil if it has not changed.
	State *State
	// Changes are the ordered changes from the committed image before the step to the committed image after it.
	Changes []*image.Changes
	// WakeAtMs is when the core needs its next Tick, in milliseconds since the Unix epoch.
	WakeAtMs int64
	// Notes are log messages. They are returned as values so that the core performs no I/O.
	Notes []Note
	// Violations are the guardrail violations to log and count.
	Violations []guardrail.Tally
}

// Claim is a proposal to start a new KRaft epoch with this node as leader. The log's state machine writes the base offset and the epoch into the
// batch that it selects.
type Claim struct {
	Term uint64
	// Batch is the LeaderChange control batch.
	Batch []byte
	// BatchIfEmpty replaces Batch if the log is empty. It also contains the quorum's kraft.version and voters.
	BatchIfEmpty []byte
}

// Append is a proposal that is accepted only if the log ends at Base and Epoch is still the latest epoch.
type Append struct {
	Epoch   kafka.LeaderEpoch
	Base    kafka.Offset
	Batches []byte
	// ChangeEnd is the end offset of the last batch that is not a no-op, or 0 if all batches are no-ops.
	ChangeEnd kafka.Offset
}

// Probe queries a broker for the metadata offset that it has applied.
type Probe struct {
	Broker kafka.BrokerID
	Epoch  kafka.BrokerEpoch
	// Leader is this controller's leader epoch. Results of probes from an older epoch are ignored.
	Leader   kafka.LeaderEpoch
	Endpoint image.Endpoint
}

// Dial requests a connection attempt to every address. The connections are closed immediately. If LivenessTimeoutMs is not 0, each
// connection stays open until the peer responds or that time elapses.
type Dial struct {
	Broker kafka.BrokerID
	Epoch  kafka.BrokerEpoch
	Number uint64
	// Addresses are in host:port form.
	Addresses         []string
	LivenessTimeoutMs int64
}

// LogQuery queries a broker for the log ends of its replicas.
type LogQuery struct {
	Broker kafka.BrokerID
	Round  uint64
	// Endpoints are tried in this order.
	Endpoints  []image.Endpoint
	Partitions []controller.PartitionKey
}

// Reply is the reply to a Request. Either Response or Err is set. For Err, the shell builds a response for the request's API with that error in every
// error field.
type Reply struct {
	ID       uint64
	Response kmsg.Response
	Err      *errcode.Error
	// End is the log end offset that the reply waited for.
	End kafka.Offset
}

// Note is a log message.
type Note struct {
	// Error is true if the message needs an operator's attention.
	Error bool
	Text  string
	// Attrs holds alternating keys and values, as in package slog. Log lines are rate limited by their text, so a message that a peer can trigger must have
	// a constant text and its variable parts here.
	Attrs []any
}

// State is an immutable snapshot of the core's state for use by request handlers.
type State struct {
	// Active is true from the time the claim is applied until leadership is lost.
	Active bool
	// Epoch and Leader come from the latest applied claim. Leader is kafka.NoNode if this node has lost leadership and does not know the new leader yet.
	Epoch  kafka.LeaderEpoch
	Leader kafka.NodeID
	// Image is the committed image. End is the end offset of the committed log.
	Image *image.Image
	End   kafka.Offset
	// OpenTransaction is true if End is inside a metadata transaction. Image contains none of that transaction's records.
	OpenTransaction bool
	// Voters and KRaftVersion come from the latest control records.
	Voters       *record.KRaftVoters
	KRaftVersion int16
	// UnprobedBrokers is the number of unfenced brokers that do not report their applied metadata offset to this active controller.
	UnprobedBrokers int
	// MonitoredBrokers is the number of brokers whose crash this active controller would detect immediately.
	MonitoredBrokers int
	// Demoted maps each broker that this active controller has demoted to the reason.
	Demoted map[kafka.BrokerID]string
	// DeposedEnd holds the end offset of the records that fence or demote a broker, at least until they are committed.
	DeposedEnd map[kafka.BrokerID]kafka.Offset
	// FastFailoverSuspended is true while this active controller waits for the session timeout before it acts on a broker's silence.
	FastFailoverSuspended bool
	// Balancer is the state of the balancer. It is nil unless this controller is active.
	Balancer *balancer.View
	// SilentReplicas are the live brokers that failed to report a log in the last round of a recovery.
	SilentReplicas []kafka.BrokerID
	// Rivals maps each broker whose ID a second running process claims to the host of that process.
	Rivals map[kafka.BrokerID]string
	// CommittedBytes is the number of bytes committed since the last Loaded event or since startup.
	CommittedBytes int64
	Stats          Stats
}

// Snapshotable reports whether the image includes the entire committed log. During a metadata transaction the image does not advance, and its offset
// may lie in the middle of a batch.
func (s *State) Snapshotable() bool {
	return s.Image.MetadataVersion() > 0 && s.Image.At().Offset+1 == s.End
}

// Stats holds counters that accumulate over the lifetime of the core.
type Stats struct {
	NewActiveControllers int64 // accepted claims, by any controller
	TimedOutHeartbeats   int64
	FencedBySession      int64
	FencedOnDeath        int64 // brokers fenced because their process had exited
	FencedHanging        int64 // brokers fenced because their process was hanging
	FencedUnreachable    int64 // brokers fenced because neither the controller nor other brokers could reach them
	UncleanElections     int64 // partition leader elections by this controller that may have lost data
	TokenExpiries        int64 // periodic decisions that removed delegation tokens
	LeaderRebalances     int64 // periodic decisions that elected preferred leaders
	EventsHandled        int64
	DecisionRecords      int64
	RepliesWithoutWait   int64 // replies sent because the propagation wait timed out
}
