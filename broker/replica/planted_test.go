//go:build planted

package replica

import (
	"testing"

	"kvorum/internal/planted"
)

func TestPlantedCommitBeforeFlush(t *testing.T) {
	planted.Set(planted.WALCommitBeforeFlush)
	defer planted.Set(planted.None)
	if !commitsBeforeFlush(t, acksAll) {
		t.Error("the planted bug was not detected")
	}
}
