package handler

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// The advertised APIs are exactly the bound APIs, and only optional APIs are unbound.
func TestAdvertisedAPIsAreBound(t *testing.T) {
	w := newFixture(t)
	// The fixture has no telemetry service, like a broker with kvorum.telemetry.enable=false.
	telemetry := []protocol.Key{protocol.Key(kmsg.GetTelemetrySubscriptions), protocol.Key(kmsg.PushTelemetry)}
	if unbound := w.bound.Unbound(); !slices.Equal(unbound, telemetry) {
		t.Errorf("the unbound APIs are %v, want %v", unbound, telemetry)
	}
	req := kmsg.NewPtrApiVersionsRequest()
	announced := w.bound.APIVersions(req, w.features()).ApiKeys
	for _, a := range announced {
		key := protocol.Key(a.ApiKey)
		if slices.Contains(telemetry, key) {
			t.Errorf("%s is advertised but not served", key)
		}
		if slices.Contains([]protocol.Key{protocol.KeyAPIVersions, protocol.KeySASLHandshake, protocol.KeySASLAuthenticate}, key) {
			continue // handled by the listener
		}
		for version := a.MinVersion; version <= a.MaxVersion; version++ {
			if _, err := w.bound.Lookup(key, version); err != nil && (key != 0 || version >= 3) { // Produce advertises v0 for old librdkafka versions
				t.Errorf("%s v%d: %v", key, version, err)
			}
		}
	}
	if len(announced) < 50 {
		t.Errorf("only %d APIs are advertised", len(announced))
	}
}

// TestControllerOnlyAPIsAreNotBound checks that APIs that only controllers serve have no handler on any broker listener, including the inter-broker
// listener.
func TestControllerOnlyAPIsAreNotBound(t *testing.T) {
	w, found := newFixture(t), 0
	for _, kind := range []protocol.ListenerSet{protocol.Broker, protocol.Broker | protocol.InterBroker} {
		bound := w.handlers.Bind(kind)
		for api := range protocol.APIs {
			if api.Listeners == protocol.Controller {
				found++
				if _, err := bound.Lookup(api.Key, api.Max); errcode.CodeOf(err) != errcode.UnsupportedVersion {
					t.Errorf("%s: %v", api.Name, err)
				}
			}
		}
	}
	if found < 20 {
		t.Errorf("the API table has only %d controller-only APIs", found/2)
	}
}

func (w *fixture) features() protocol.Features {
	return protocol.Features{Epoch: int64(w.image.Load().At().Offset)}
}
