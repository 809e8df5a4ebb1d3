// Package balancer defines the JSON documents of DescribeBalancer and AlterBalancer, the kvorum-specific requests that the active controller serves for
// its balancer. The string values are sent between releases and must not change. A client must accept values that it does not know.
//
// Times are milliseconds since the Unix epoch on the active controller's clock, and 0 means "never" or "not scheduled".
//
//kvorum:pure
package balancer

// Limits on a Status. The totals in the document count the omitted entries too.
const (
	// DefaultPlanMoves is the number of planned moves that a Status lists unless the Query asks for another number.
	DefaultPlanMoves = 100
	// MaxPlanMoves is the highest Query.PlanMoves.
	MaxPlanMoves = 10_000
	// MaxFindings limits Status.Findings.
	MaxFindings = 100
	// MaxRecent limits Status.Recent.
	MaxRecent = 50
)

// Principal is the principal in the author records of the balancer's changes. Their client ID is the name of the goal.
const Principal = "kvorum:balancer"

// Unknown is the value of a size, rate or duration that the controller does not know.
const Unknown = -1

// Query is the document of a DescribeBalancer request. An empty document is a zero Query.
type Query struct {
	// PlanMoves is the number of planned moves to list. 0 means DefaultPlanMoves.
	PlanMoves int `json:"plan_moves,omitempty"`
}

// Mode is the value of kvorum.balancer.mode.
type Mode string

// The modes. A decommission proceeds in every mode.
const (
	ModeOff    Mode = "off"    // no evaluations
	ModeAdvise Mode = "advise" // evaluates and reports a plan, but does not run it
	ModeAuto   Mode = "auto"   // runs the plan
)

// State summarizes what the balancer is doing.
type State string

// The states. If several apply, the first one in this list is reported.
const (
	StatePaused   State = "paused"   // an operator has paused the balancer
	StateMoving   State = "moving"   // moves are in progress or about to start
	StateOff      State = "off"      // the mode is off and no broker is being decommissioned
	StateStarting State = "starting" // this controller has not completed an evaluation yet
	StateWaiting  State = "waiting"  // no move can start, or could in auto mode; Holds or Warnings has the reason
	StateAdvising State = "advising" // there is a plan, which runs only in auto mode
	StateBalanced State = "balanced" // there is nothing to move; Status.Findings lists what moves cannot fix
)

// Status is the document of a DescribeBalancer response.
type Status struct {
	Mode  Mode  `json:"mode"`
	State State `json:"state"`
	// Controller is the ID of the active controller, and NowMs is its time.
	Controller int32 `json:"controller"`
	NowMs      int64 `json:"now_ms"`
	// Holds lists every reason why moves do not start.
	Holds []Hold `json:"holds,omitempty"`
	// Warnings describe incomplete or invalid inputs, such as brokers that did not report their load.
	Warnings []string `json:"warnings,omitempty"`

	IntervalMs       int64 `json:"interval_ms"`
	LastEvaluationMs int64 `json:"last_evaluation_ms"`
	NextEvaluationMs int64 `json:"next_evaluation_ms"`

	// Plan holds the moves that have not started. In advise mode, it is the plan that auto mode would run.
	Plan Plan `json:"plan"`
	// Findings are the violations of goals that no move can fix. OmittedFindings counts those beyond MaxFindings.
	Findings        []Finding `json:"findings,omitempty"`
	OmittedFindings int       `json:"omitted_findings,omitempty"`
	// Moving lists the moves in progress, oldest first. Recent lists the latest moves that ended under this controller, latest first.
	Moving []Moving `json:"moving,omitempty"`
	Recent []Ended  `json:"recent,omitempty"`

	Throttle Throttle `json:"throttle"`
	// BytesLeft is the data that the moves in progress and the planned moves that will run have yet to copy. TimeLeftMs estimates how long that takes.
	// Either can be Unknown.
	BytesLeft  int64 `json:"bytes_left"`
	TimeLeftMs int64 `json:"time_left_ms"`

	// Brokers is the load of each broker at the last evaluation, by ascending ID.
	Brokers []Broker `json:"brokers,omitempty"`
	// Decommissions lists the decommissions in progress and the completed ones whose broker ID has not been reused, by ascending broker ID.
	Decommissions []Decommission `json:"decommissions,omitempty"`
	// Maintenance lists the brokers in maintenance, by ascending ID.
	Maintenance []Maintenance `json:"maintenance,omitempty"`
	Counters    Counters      `json:"counters"`
}

// HoldKind identifies a reason why moves do not start.
type HoldKind string

// The kinds of holds. Moves in progress continue during all of them.
const (
	HoldOperator        HoldKind = "operator"         // an operator has paused the balancer
	HoldRestart         HoldKind = "restart"          // a broker is shutting down, has been down for less than the down time, or has just returned
	HoldFlapping        HoldKind = "flapping"         // a broker keeps going down and returning
	HoldMaintenance     HoldKind = "maintenance"      // a broker is in maintenance
	HoldOutage          HoldKind = "outage"           // too many brokers, or a whole rack, are down
	HoldMigration       HoldKind = "migration"        // a migration from ZooKeeper is not finalized
	HoldQuorum          HoldKind = "quorum"           // the quorum is changing or recovering, or this controller has just become active or loaded a snapshot
	HoldUncleanRecovery HoldKind = "unclean-recovery" // a partition is being recovered after it lost all in-sync replicas
	HoldUpgrade         HoldKind = "upgrade"          // only up to release 0.10.0: the release of a voter is too old or unknown
	HoldLoads           HoldKind = "loads"            // a broker has just stopped reporting its load
	HoldBackOff         HoldKind = "back-off"         // replicas have fallen out of sync since the moves began
	HoldInvalidState    HoldKind = "invalid-state"    // the balancer's entries in the metadata cannot be decoded
	HoldFailedDirectory HoldKind = "failed-directory" // a log directory has failed recently; this delays only the replacement of its replicas
)

// Hold is one reason why moves do not start.
type Hold struct {
	Kind HoldKind `json:"kind"`
	// Message is a complete description for the operator.
	Message string  `json:"message"`
	Brokers []int32 `json:"brokers,omitempty"`
	// SinceMs is when the condition began, and UntilMs is when it ends by itself. Each is 0 if it is not known.
	SinceMs int64 `json:"since_ms,omitempty"`
	UntilMs int64 `json:"until_ms,omitempty"`
	// Command is the command with which an operator ends the hold, if there is one.
	Command string `json:"command,omitempty"`
}

// Move is a change to the replicas of one partition. The first replica of To is the preferred leader.
type Move struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	// Goal is the name of the planner's goal that the move serves (package internal/balance), and Reason explains the move in a phrase.
	Goal   string `json:"goal"`
	Reason string `json:"reason"`
	// Bytes is the local data that the move copies: 0 if it only changes the leader, or Unknown.
	Bytes int64 `json:"bytes"`
}

// Plan is a list of moves in the order in which they start.
type Plan struct {
	// Moves holds the first Query.PlanMoves moves.
	Moves []Move `json:"moves,omitempty"`
	// TotalMoves and TotalBytes cover the whole plan. TotalBytes is Unknown if the size of any move is.
	TotalMoves int   `json:"total_moves"`
	TotalBytes int64 `json:"total_bytes"`
	// Goals holds the totals of each goal that has moves, in priority order.
	Goals []GoalTotal `json:"goals,omitempty"`
}

// GoalTotal sums up the planned moves of one goal.
type GoalTotal struct {
	Goal  string `json:"goal"`
	Moves int    `json:"moves"`
	Bytes int64  `json:"bytes"` // can be Unknown
}

// Finding is a violation of a goal that no move can fix.
type Finding struct {
	Goal    string `json:"goal"`
	Message string `json:"message"`
}

// Moving is a move in progress.
type Moving struct {
	Move
	StartedMs int64 `json:"started_ms"`
	// CopiedBytes is the size of the new replicas at the last load report, or Unknown. It never exceeds Bytes.
	CopiedBytes int64 `json:"copied_bytes"`
}

// Outcome is how a move ended.
type Outcome string

// The outcomes of a move.
const (
	OutcomeCompleted Outcome = "completed"
	OutcomeCanceled  Outcome = "canceled"  // the balancer restored the original replicas
	OutcomeAbandoned Outcome = "abandoned" // an operator replaced or canceled the reassignment, or deleted the topic
)

// Ended is a move that is no longer in progress.
type Ended struct {
	Move
	StartedMs int64   `json:"started_ms"`
	EndedMs   int64   `json:"ended_ms"`
	Outcome   Outcome `json:"outcome"`
	// Cause explains an outcome other than OutcomeCompleted.
	Cause string `json:"cause,omitempty"`
}

// Throttle is the rate at which each broker may send and receive the data of moves.
type Throttle struct {
	// ConfiguredBytesPerSecond is kvorum.balancer.throttle.bytes.per.second, and BytesPerSecond is that rate after back-off. A broker's replication
	// throttle is higher by the produce rate of its moving partitions.
	ConfiguredBytesPerSecond int64 `json:"configured_bytes_per_second"`
	BytesPerSecond           int64 `json:"bytes_per_second"`
	// BackOff explains why BytesPerSecond is below the configured rate. It is empty otherwise.
	BackOff string `json:"back_off,omitempty"`
	// OperatorBrokers are the brokers with moves on which an operator's throttle rate applies instead.
	OperatorBrokers []int32 `json:"operator_brokers,omitempty"`
}

// BrokerState is the condition of a broker as the balancer sees it.
type BrokerState string

// The broker states.
const (
	BrokerUp           BrokerState = "up"
	BrokerShuttingDown BrokerState = "shutting-down"
	BrokerDown         BrokerState = "down" // for less than kvorum.balancer.broker.down.ms
	BrokerLost         BrokerState = "lost" // down for longer, or unregistered while it has replicas
)

// Broker is the load of one broker. The sizes and rates can be Unknown.
type Broker struct {
	ID       int32       `json:"id"`
	Rack     string      `json:"rack,omitempty"`
	State    BrokerState `json:"state"`
	Replicas int         `json:"replicas"`
	Leaders  int         `json:"leaders"`
	// ReplicaBytes is the local size of the broker's replicas. DiskUsedBytes and DiskTotalBytes are sums over its log directories.
	ReplicaBytes   int64 `json:"replica_bytes"`
	DiskUsedBytes  int64 `json:"disk_used_bytes"`
	DiskTotalBytes int64 `json:"disk_total_bytes"`
	// The rates are in bytes per second.
	BytesInPerSecond  int64 `json:"bytes_in_per_second"`
	BytesOutPerSecond int64 `json:"bytes_out_per_second"`
}

// DecommissionState is the stage of a decommission.
type DecommissionState string

// The stages of a decommission.
const (
	DecommissionDraining DecommissionState = "draining"
	DecommissionDone     DecommissionState = "done" // the broker is empty and unregistered
)

// Decommission is the progress of draining one broker.
type Decommission struct {
	Broker     int32             `json:"broker"`
	State      DecommissionState `json:"state"`
	Principal  string            `json:"principal,omitempty"`
	StartedMs  int64             `json:"started_ms"`
	FinishedMs int64             `json:"finished_ms,omitempty"`
	// Replicas is the number of replicas that the broker had at the start.
	Replicas     int `json:"replicas"`
	ReplicasLeft int `json:"replicas_left"`
	// BytesLeft and TimeLeftMs can be Unknown.
	BytesLeft  int64 `json:"bytes_left"`
	TimeLeftMs int64 `json:"time_left_ms"`
	// Blocked explains why the decommission makes no progress. It is empty otherwise.
	Blocked string `json:"blocked,omitempty"`
}

// Maintenance is a broker in maintenance.
type Maintenance struct {
	Broker int32 `json:"broker"`
	// Inferred is true if a controller of release 0.10.0 or earlier inferred the maintenance from the order of replicas.
	Inferred  bool   `json:"inferred,omitempty"`
	Principal string `json:"principal,omitempty"`
	SinceMs   int64  `json:"since_ms,omitempty"`
}

// Counters accumulate over the lifetime of the active controller's process.
type Counters struct {
	Evaluations    int64 `json:"evaluations"`
	MovesStarted   int64 `json:"moves_started"`
	MovesCompleted int64 `json:"moves_completed"`
	MovesCanceled  int64 `json:"moves_canceled"`
	MovesAbandoned int64 `json:"moves_abandoned"`
	// BytesMoved sums the known sizes of the completed moves.
	BytesMoved int64 `json:"bytes_moved"`
	BackOffs   int64 `json:"back_offs"`
}
