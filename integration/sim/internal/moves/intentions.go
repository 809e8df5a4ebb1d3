package moves

import (
	"fmt"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
	document "kvorum/protocol/balancer"
)

// ClientID returns the client ID for an AlterBalancer request. The metadata log records it, which shows the audit exactly when the action took effect.
func ClientID(action document.Action, broker kafka.BrokerID) string {
	return fmt.Sprintf("%s %d", action, broker)
}

// noteIntention records the action of an AlterBalancer request, and reports whether the client ID belongs to such a request.
func (a *Audit) noteIntention(clientID string) bool {
	name, number, _ := strings.Cut(clientID, " ")
	broker, err := strconv.Atoi(number)
	if err != nil {
		return false
	}
	switch action := document.Action(name); action {
	case document.Pause, document.Resume:
		a.paused = action == document.Pause
	case document.StartMaintenance, document.EndMaintenance:
		a.maintenance[broker] = action == document.StartMaintenance
	case document.StartDecommission, document.CancelDecommission:
		a.decommissioning[broker] = action == document.StartDecommission
	}
	return true
}

// Paused reports whether the operator's pause is in effect.
func (a *Audit) Paused() bool { return a.paused }

// InMaintenance reports whether the operator has marked a broker as in maintenance.
func (a *Audit) InMaintenance(id kafka.BrokerID) bool { return a.maintenance[id] }

// Decommissioning reports whether the operator has started a broker's decommission and has not canceled it. The decommission may be complete.
func (a *Audit) Decommissioning(id kafka.BrokerID) bool { return a.decommissioning[id] }

// checkUnregistered checks the end of a decommission. The simulated operator never unregisters a broker.
func (a *Audit) checkUnregistered(id kafka.BrokerID) {
	a.Tracef("balancer: broker %d is unregistered", id)
	a.Event("broker decommissioned")
	if !a.decommissioning[id] {
		a.Failf("DecommissionedBrokerIsEmpty", "broker %d was unregistered, but it is not being decommissioned", id)
	}
	if HoldsReplica(a.image, id) {
		a.Failf("DecommissionedBrokerIsEmpty", "broker %d was unregistered while it had replicas", id)
	}
	a.maintenance[id], a.changedAt = false, a.Now
}
