//go:build processes

package cluster

import (
	"errors"
	"strings"
	"testing"
)

func TestBuildReleaseReportsAMissingCommit(t *testing.T) {
	if _, err := buildRelease(strings.Repeat("0", 40)); !errors.Is(err, ErrNoCommit) {
		t.Errorf("got %v, want ErrNoCommit", err)
	}
}
