package clients

import (
	"testing"
	"time"
)

func TestPushState(t *testing.T) {
	with := func(instances ...Instance) Client { return Client{Details: &Details{Instances: instances}} }
	for name, c := range map[string]struct {
		client             Client
		want, ifIncomplete PushState
	}{
		"pushed":         {Client{LastPushAt: time.Unix(1, 0), Details: &Details{}}, Pushed, Pushed},
		"rejected":       {with(Instance{Subscribed: true, Error: "TELEMETRY_TOO_LARGE"}), PushRejected, PushRejected},
		"subscribed":     {with(Instance{}, Instance{Subscribed: true}), PushPending, PushUnknown},
		"not subscribed": {with(Instance{}), NotSubscribed, PushUnknown},
		"no telemetry":   {with(), NoTelemetry, PushUnknown},
	} {
		if got, incomplete := PushStateOf(&c.client, true), PushStateOf(&c.client, false); got != c.want || incomplete != c.ifIncomplete {
			t.Errorf("%s: got %d, and %d from some brokers; want %d and %d", name, got, incomplete, c.want, c.ifIncomplete)
		}
	}
}
