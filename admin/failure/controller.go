package failure

import (
	"fmt"

	"kvorum/admin/advice"
)

// ErrOnZooKeeper is returned for quorum requests to brokers in ZooKeeper mode.
var ErrOnZooKeeper = advice.Errorf(advice.ConfigureControllers, "the brokers run in ZooKeeper mode and do not know the controllers")

// NoController is the error returned if a node responds but no controller is active.
type NoController struct {
	// Said is the node's explanation. It may be empty.
	Said string
	// Isolated and Connected are set if only the broker at Isolated reaches no controller, and the one at Connected does.
	Isolated, Connected string
}

func (e *NoController) Error() string {
	if e.Connected != "" {
		return fmt.Sprintf("the broker at %s cannot reach the active controller, but the broker at %s can: connect to that broker instead", e.Isolated, e.Connected)
	}
	text := "no controller is active"
	if e.Said != "" {
		text += " (" + e.Said + ")"
	}
	return text + ", and this operation requires one; a change that was already sent may still take effect; brokers keep serving clients"
}

// Advice suggests checking the controllers directly, or using another broker.
func (e *NoController) Advice() advice.Advice {
	if e.Connected != "" {
		return advice.Advice{Step: advice.NameBrokers}
	}
	return advice.Advice{Step: advice.ShowControllers}
}
