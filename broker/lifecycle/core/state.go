package core

import "fmt"

// State is the lifecycle state of a broker. The values match Apache Kafka's BrokerState metric.
//
//	NotRunning -> Starting        the broker requests registration
//	Starting -> Recovery          the broker is registered and its image contains the registration
//	Recovery -> Running           the first image is applied and the broker is unfenced
//	Running -> PendingShutdown    the broker requests a controlled shutdown
//	Running -> Starting           the registration was replaced
//	any -> ShuttingDown           shutdown is approved or forced
type State int8

// Lifecycle states.
const (
	NotRunning      State = 0
	Starting        State = 1
	Recovery        State = 2
	Running         State = 3
	PendingShutdown State = 6
	ShuttingDown    State = 7
)

// String returns Apache Kafka's name for the state.
func (s State) String() string {
	switch s {
	case NotRunning:
		return "NOT_RUNNING"
	case Starting:
		return "STARTING"
	case Recovery:
		return "RECOVERY"
	case Running:
		return "RUNNING"
	case PendingShutdown:
		return "PENDING_CONTROLLED_SHUTDOWN"
	case ShuttingDown:
		return "SHUTTING_DOWN"
	}
	return fmt.Sprintf("State(%d)", int8(s))
}
