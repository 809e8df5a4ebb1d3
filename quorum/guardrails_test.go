package quorum

import (
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/quorum/core"
)

func TestGuardrailProblems(t *testing.T) {
	const valid, self, upgraded, older = `{"max_partitions":1}`, 1, 2, 3
	for _, tc := range []struct {
		name, rule string
		leader     kafka.NodeID
		voters     []kafka.NodeID
		want       string // part of the only problem's summary, or empty if there is none
		warning    bool
	}{
		{"all voters upgraded", valid, self, []kafka.NodeID{self, upgraded}, "", false},
		{"undecodable rule", `{"future":1}`, self, []kafka.NodeID{self}, "guardrail r cannot be decoded", false},
		{"older standby", valid, self, []kafka.NodeID{self, older}, "may not support guardrails", true},
		{"older active controller", valid, older, []kafka.NodeID{self, older}, "the active controller, 3, runs a release without", false},
		{"older active controller without rules", "", older, []kafka.NodeID{self, older}, "", false},
		{"another active controller", `{"future":1}`, upgraded, []kafka.NodeID{self, upgraded, older}, "", false},
		{"no active controller", valid, kafka.NoNode, []kafka.NodeID{self, older}, "", false},
	} {
		features := append(image.SupportedFeatures(), image.FeatureRange{Name: image.FeatureControllerState, MaxSupportedVersion: 1})
		records := []record.Message{
			{Record: &record.FeatureLevelRecord{Name: image.FeatureMetadataVersion, FeatureLevel: int16(image.MV39IV0)}},
			{Record: &record.RegisterControllerRecord{ControllerID: upgraded, Features: features}},
			{Record: &record.RegisterControllerRecord{ControllerID: older, Features: image.SupportedFeatures()}},
		}
		if tc.rule != "" {
			rule := &record.ConfigRecord{ResourceType: int8(image.ResourceController), ResourceName: "guardrails", Name: "r", Value: &tc.rule}
			records = append(records, record.Message{Record: rule})
		}
		im, err := image.Fold(image.Empty(), image.Empty().At().Offset+1, 1, 0, records)
		if err != nil {
			t.Fatal(err)
		}
		got := guardrailProblems(&core.State{Active: tc.leader == self, Leader: tc.leader, Image: im}, self, tc.voters)
		if len(got) != min(len(tc.want), 1) || len(got) == 1 && (!strings.Contains(got[0].Summary, tc.want) || got[0].Warning != tc.warning) {
			t.Errorf("%s: got %+v, want %q", tc.name, got, tc.want)
		}
	}
}
