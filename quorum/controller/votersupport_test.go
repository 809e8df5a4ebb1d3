package controller

import (
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

func TestVoterSupportNeedsEveryOtherVoterToRegisterWithTheFeature(t *testing.T) {
	for _, tc := range []struct {
		name   string
		level  image.MetadataVersion
		voters []kafka.NodeID
		want   string // part of the error, or empty if the voters support the features
	}{
		{"single voter without registrations", image.MV36IV2, []kafka.NodeID{1}, ""},
		{"several voters without registrations", image.MV36IV2, []kafka.NodeID{1, 2}, "Upgrade metadata.version"},
		{"upgraded voters and an older observer", image.MV39IV0, []kafka.NodeID{1, 2}, ""},
		{"older voter", image.MV39IV0, []kafka.NodeID{1, 2, 3}, "controller 3 runs an earlier release"},
		{"unregistered voter", image.MV39IV0, []kafka.NodeID{1, 2, 4}, "controller 4 has not registered"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCluster(t, tc.level)
			if tc.level >= image.MV37IV0 {
				upgraded := append(image.SupportedFeatures(), image.FeatureRange{Name: image.FeatureProducerReset, MaxSupportedVersion: 1})
				c.fold(message(&record.RegisterControllerRecord{ControllerID: 2, Features: upgraded}),
					message(&record.RegisterControllerRecord{ControllerID: 3, Features: image.SupportedFeatures()}))
			}
			c.in.Settings.NodeID, c.in.Settings.VoterIDs = 1, tc.voters
			err := checkVoterSupport(c.in, image.FeatureProducerReset, "create a mirror")
			if (err == nil) != (tc.want == "") || err != nil && (err.Code != errcode.UnsupportedVersion || !strings.Contains(err.Message, tc.want)) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
}
