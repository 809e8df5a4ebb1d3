package quorum

import (
	"strings"
	"testing"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/quorum/core"
)

func TestActiveControllerReportsUndecodableGuardrails(t *testing.T) {
	for _, tc := range []struct {
		rule   string
		active bool
		want   int
	}{{`{"max_partitions":1}`, true, 0}, {`{"future":1}`, true, 1}, {`{"future":1}`, false, 0}} {
		rule := &record.ConfigRecord{ResourceType: int8(image.ResourceController), ResourceName: "guardrails", Name: "r", Value: &tc.rule}
		im, err := image.Fold(image.Empty(), image.Empty().At().Offset+1, 1, 0, []record.Message{{Record: rule}})
		if err != nil {
			t.Fatal(err)
		}
		got := guardrailProblems(&core.State{Active: tc.active, Image: im})
		if len(got) != tc.want || len(got) == 1 && !strings.Contains(got[0].Summary, "guardrail r cannot be decoded") {
			t.Errorf("%+v: got %+v", tc, got)
		}
	}
}
