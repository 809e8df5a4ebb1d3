// Package kubernetes implements `kvorum kubernetes`, the steps that the pods and jobs of the Helm chart in deploy/helm run. They are part of the binary
// because the container image has no shell.
package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/clock"
)

// Command returns the `kvorum kubernetes` command.
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use: "kubernetes", Short: "Configure, restart and scale the pods of the Helm chart", Args: cobra.NoArgs, RunE: cli.NeedSubcommand,
		Long: "Configure, restart and scale the pods of the Helm chart. The chart runs these commands in its init\n" +
			"containers, probes, hooks and jobs. They use the Kubernetes API with the pod's service account.",
	}
	cmd.AddCommand(configureCommand(), watchCACommand(), awaitQuorumCommand(), startCommand(), stopCommand())
	cmd.AddCommand(drainCommand(), finishCommand(), rolloutCommand(), applyCommand())
	return cmd
}

const pollInterval = 500 * time.Millisecond

// permanentError marks an error that a retry cannot resolve.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// retry calls try until it succeeds, returns a permanentError, or ctx is done. It prints each new reason for waiting, because a pod's log is the only
// place where the operator can see it.
func retry(ctx context.Context, cmd *cobra.Command, try func() error) error {
	var last error
	for {
		err := try()
		if err == nil || errors.As(err, new(permanentError)) {
			return err
		}
		if ctx.Err() == nil && (last == nil || last.Error() != err.Error()) {
			output.Fprintln(cmd.ErrOrStderr(), "waiting:", err)
		}
		if ctx.Err() == nil || last == nil { // An attempt that ctx interrupted does not know the reason.
			last = err
		}
		if !clock.Sleep(ctx, pollInterval) {
			return fmt.Errorf("%w: %w", context.Cause(ctx), last)
		}
	}
}

// withMaxWait limits ctx to the value of --max-wait.
func withMaxWait(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, limit, fmt.Errorf("timed out after %v", limit))
}
