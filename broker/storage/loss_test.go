package storage

import (
	"testing"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

func TestOpenLowersAStaleRecoveryPoint(t *testing.T) {
	o, lowered := testOptions(t, vfs.Default, t.TempDir()), kafka.NoOffset
	o.RecoveryPoint, o.DetectLoss = 40, true
	ownerOf(&o).lower = func(to kafka.Offset) error {
		lowered = to
		return nil
	}
	if err := mustOpen(t, o).Close(); err != nil || lowered != 0 {
		t.Errorf("the recovery point was lowered to %d, want 0 (%v)", lowered, err)
	}
}
