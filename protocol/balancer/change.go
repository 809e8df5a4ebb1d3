package balancer

// Action is the operation of an AlterBalancer request. Repeating an action is not an error.
type Action string

// The actions.
const (
	// Pause keeps the balancer from starting moves, including those of decommissions, until Resume. Moves in progress continue.
	Pause  Action = "pause"
	Resume Action = "resume"
	// ResumeNow is like Resume, and also ends the running waiting periods as if their time had passed. A broker that is down then counts as lost.
	ResumeNow Action = "resume-now"
	// StartDecommission drains a broker and then unregisters it. It fails with BROKER_ID_NOT_REGISTERED if the broker is unknown, and with
	// INVALID_REPLICATION_FACTOR if the other brokers cannot hold its replicas.
	StartDecommission Action = "start-decommission"
	// CancelDecommission cancels the moves in progress off the broker. Completed moves are not reverted. After a completed decommission, it allows the
	// broker to register again with its old log directories.
	CancelDecommission Action = "cancel-decommission"
	// StartMaintenance marks a broker as in maintenance, which keeps the balancer from starting moves until EndMaintenance. It moves no leaders.
	StartMaintenance Action = "start-maintenance"
	EndMaintenance   Action = "end-maintenance"
)

// MaxReasonBytes limits Change.Reason.
const MaxReasonBytes = 512

// Change is the document of an AlterBalancer request.
type Change struct {
	Action Action `json:"action"`
	// Broker is required for every action except Pause, Resume and ResumeNow.
	Broker *int32 `json:"broker,omitempty"`
	// Reason is the operator's optional note for Pause, which the status shows.
	Reason string `json:"reason,omitempty"`
	// ValidateOnly returns the Result or the error without changing anything.
	ValidateOnly bool `json:"validate_only,omitempty"`
}

// Result is the document of an AlterBalancer response.
type Result struct {
	// Changed is false if the requested state was already in effect.
	Changed bool `json:"changed"`
	// Replicas is the number of replicas that StartDecommission has to move, and Bytes is their local size, which can be Unknown.
	Replicas int   `json:"replicas,omitempty"`
	Bytes    int64 `json:"bytes,omitempty"`
	// Ended describes the waiting periods that ResumeNow ends.
	Ended []string `json:"ended,omitempty"`
	// Warnings describe what will delay or block an accepted change.
	Warnings []string `json:"warnings,omitempty"`
}
