package connect

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/output"
)

// defaultTimeout is the request timeout of most commands. A longer timeout makes status commands wait for silent nodes too.
const defaultTimeout = 30 * time.Second

// Status commands are the read-only commands with these names. They prefer a prompt, partial result to a late one. The other read-only commands run
// for a long time, or write a result that must be complete, such as a backup.
var (
	// brokerOverviews show the state of each broker in their own output.
	brokerOverviews = []string{"health", "info", "brokers", "log-dirs", "features"}
	statusCommands  = append([]string{"list", "describe", "status", "check", "deleted", "find-hanging"}, brokerOverviews...)
)

func isStatusCommand(cmd *cobra.Command) bool {
	watch, _ := cmd.Flags().GetBool("watch") // Most commands do not have the flag.
	return cli.EffectOf(cmd) == cli.ReadOnly && slices.Contains(statusCommands, cmd.Name()) && !watch
}

type livenessKey struct{}

func livenessOf(cmd *cobra.Command) *admin.Liveness {
	if cmd.Context() == nil { // The command has not run.
		return nil
	}
	l, _ := cmd.Context().Value(livenessKey{}).(*admin.Liveness)
	return l
}

// withFailureDetection sets how a command treats nodes that have failed. All connections of a status command share one Liveness.
func withFailureDetection(cmd *cobra.Command, a admin.Access) admin.Access {
	if isStatusCommand(cmd) && a.Timeout <= defaultTimeout && livenessOf(cmd) == nil {
		cmd.SetContext(context.WithValue(cmd.Context(), livenessKey{}, admin.NewLiveness()))
	}
	a.Liveness = livenessOf(cmd)
	// A probe with --as-node is about the local node, and a server outlives the verification.
	a.VerifyBootstrap = !cmd.Flags().Changed(AsNodeFlag) && cli.EffectOf(cmd) != cli.Serves
	return a
}

// WarnOfUnreachable names the brokers that a finished status command could not reach.
func WarnOfUnreachable(cmd *cobra.Command) {
	if slices.Contains(brokerOverviews, cmd.Name()) {
		return
	}
	for _, err := range livenessOf(cmd).Unreachable() {
		output.Fprintf(cmd.ErrOrStderr(), "warning: %v, so the result may be incomplete or out of date\n", err)
	}
}
