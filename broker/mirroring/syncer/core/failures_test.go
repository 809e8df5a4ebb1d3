package core

import (
	"strings"
	"testing"
	"time"

	"kvorum/protocol/mirror"
)

func TestOnlyALastingGroupFailureIsAFinding(t *testing.T) {
	var failures GroupFailures
	both := map[string]string{"audit": "timed out", "billing": "not authorized"}
	for _, pass := range []struct {
		at     time.Duration
		failed map[string]string
		want   string
	}{
		{0, both, ""},
		{failureGrace, map[string]string{"billing": "not authorized"}, ""},
		{failureGrace + time.Second, both, "is: not authorized"},
		{2 * failureGrace, nil, ""},
		{3 * failureGrace, both, ""},
	} {
		var findings Findings
		failures.Report(pass.failed, time.Unix(0, 0).Add(pass.at), &findings)
		got := findings.List()
		if pass.want == "" && len(got) == 0 {
			continue
		}
		if pass.want == "" || len(got) != 1 || got[0].Kind != mirror.OffsetsNotCopied || !strings.Contains(got[0].Message, pass.want) ||
			strings.Contains(got[0].Message, "audit") {
			t.Errorf("at %v: got %v, want %q", pass.at, got, pass.want)
		}
	}
}
