package clients

import "slices"

// PushState specifies whether a client pushes metrics, and if not, why.
//
// Unstable: PushState is exported only for kvorum's own packages.
type PushState int

// The values of PushState.
const (
	Pushed        PushState = iota // a broker retains a push
	PushUnknown                    // the client may push to a broker that did not report
	PushRejected                   // a broker rejected the latest telemetry request; see Instance.Error
	PushPending                    // the client is subscribed, and its first push is due
	NotSubscribed                  // no subscription matched the client when it last checked
	NoTelemetry                    // the client has not requested its subscription
)

// PushStateOf returns the state of a client that has Details. allBrokers specifies that every broker has reported the client. A client pushes to only one
// broker, so the other brokers cannot tell that it pushes nothing.
//
// Unstable: PushStateOf is exported only for kvorum's own packages.
func PushStateOf(c *Client, allBrokers bool) PushState {
	instances := c.Details.Instances
	switch {
	case !c.LastPushAt.IsZero():
		return Pushed
	case slices.ContainsFunc(instances, func(i Instance) bool { return i.Error != "" }):
		return PushRejected
	case !allBrokers:
		return PushUnknown
	case slices.ContainsFunc(instances, func(i Instance) bool { return i.Subscribed }):
		return PushPending
	case len(instances) > 0:
		return NotSubscribed
	}
	return NoTelemetry
}
