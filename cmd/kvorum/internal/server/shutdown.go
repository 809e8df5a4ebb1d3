package server

import (
	"context"
	"fmt"
	"time"
)

// shutdownLimit is twice the time that a controlled shutdown may take. A pod's grace period is too long to end a node that hangs.
const shutdownLimit = 10 * time.Minute

// limitShutdown returns the result of run. If run outlasts ctx by shutdownLimit, it returns without waiting, so that the process exits. That is as safe as
// a kill.
func limitShutdown(ctx context.Context, run func() error) error {
	ended := make(chan error, 1)
	go func() { ended <- run() }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-ended:
		return err
	case <-time.After(shutdownLimit):
		return fmt.Errorf("the node did not shut down within %v, and exits without closing its files; it recovers them at its next start", shutdownLimit)
	}
}
