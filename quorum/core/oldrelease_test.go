package core

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/internal/release"
	"kvorum/metadatalog/image"
	"kvorum/quorum/controller"
)

// The fixture's brokers have registered without kvorum's features, as those of an old release have after a full stop.
func TestControllerRefusesNodesOfOldReleasesAndSaysHowToUpgrade(t *testing.T) {
	c := newBalancedCore(t, 5, 40, 0)
	advises := func(software string, req kmsg.Request) bool {
		notes := c.step(Request{ID: 1, Body: req, Caller: controller.Caller{Software: software}, DeadlineMs: 1 << 60}).Notes
		return slices.ContainsFunc(notes, func(n Note) bool { return strings.Contains(n.Text, release.UpgradeAdvice) })
	}
	registration := func(id int32, feature string) kmsg.Request {
		level := int16(c.core.pending.MetadataVersion())
		return &kmsg.BrokerRegistrationRequest{
			Version: 4, BrokerID: id, ClusterID: c.core.cfg.Settings.ClusterID, IncarnationID: [16]byte{1, 15: byte(id)}, LogDirs: [][16]byte{{7, 15: byte(id)}},
			Features: []kmsg.BrokerRegistrationRequestFeature{{Name: feature}, {Name: image.FeatureMetadataVersion, MaxSupportedVersion: level}},
		}
	}
	if !advises("kvorum", registration(10, image.FeatureMirror)) || c.core.pending.Broker(10) != nil {
		t.Error("a broker of 0.9.0 was not rejected with the advice")
	}
	if advises("kvorum", registration(11, image.FeatureProducerReset)) || advises("apache-kafka-java", registration(12, "other")) {
		t.Error("a supported broker was taken for an old release")
	}
	heartbeat := func(id kafka.BrokerID) *kmsg.BrokerHeartbeatRequest {
		return &kmsg.BrokerHeartbeatRequest{BrokerID: int32(id), BrokerEpoch: int64(c.core.pending.Broker(id).Epoch)}
	}
	if !advises("kvorum", heartbeat(1)) || advises("apache-kafka-java", heartbeat(2)) {
		t.Error("only the heartbeat of the old kvorum broker must be rejected with the advice")
	}
	accepts := func(wantShutdown bool) bool {
		req := heartbeat(1)
		req.WantShutdown = wantShutdown
		_, resp := controller.Heartbeat(c.core.input(controller.Caller{Software: "kvorum"}), req)
		return resp.ErrorCode == 0
	}
	if accepts(true) {
		t.Error("the old broker has extended its session with a controlled shutdown")
	}
	fence := heartbeat(1)
	fence.WantFence = true
	c.step(Request{ID: 1, Body: fence, DeadlineMs: 1 << 60})
	if !accepts(true) || accepts(false) {
		t.Error("a fenced old broker must be able to shut down, but not to return")
	}
	for feature, old := range map[string]bool{image.FeatureMirror: true, image.FeatureProducerReset: false} {
		req := &kmsg.ControllerRegistrationRequest{ControllerID: 101, Features: []kmsg.ControllerRegistrationRequestFeature{{Name: feature}}}
		if advises("", req) != old {
			t.Errorf("a controller with %s: the advice is logged: %t, want %t", feature, !old, old)
		}
	}
}
