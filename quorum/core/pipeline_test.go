package core

import (
	"strings"
	"testing"

	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
)

// TestRecordLargerThanABatch checks that a record that no controller would accept is rejected up front. Otherwise every request for a delegation
// token with many renewers would force the active controller to resign.
func TestRecordLargerThanABatch(t *testing.T) {
	l := newSoloCore(t)
	l.start(1, 1)
	token := &record.DelegationTokenRecord{}
	name := strings.Repeat("r", 30_000)
	for range 300 {
		token.Renewers = append(token.Renewers, name)
	}
	d := controller.Decision{Records: []record.Message{{Record: token}}, Atomic: true}
	if err := l.core.apply(d); errcode.CodeOf(err) != errcode.PolicyViolation || len(l.core.queue) > 0 {
		t.Errorf("got %v with %d queued batches, want POLICY_VIOLATION and none", err, len(l.core.queue))
	}
	token.Renewers = token.Renewers[:200]
	if _, _, err := l.core.encode(d); err != nil {
		t.Error(err)
	}
}
