package cli

import "github.com/spf13/cobra"

// Effect is what a command does to a cluster or to files. Every command declares its effect, and a test of the command tree checks that the command
// has the flags that the effect requires.
type Effect string

// The effects, from least to most dangerous.
const (
	// ReadOnly commands change nothing. They may write a file that the user names as their output.
	ReadOnly Effect = "read-only"
	// Serves is the effect of commands that run a server until they are stopped.
	Serves Effect = "serves"
	// ChangesOnRequest commands are read-only unless a flag requests a change. They have --dry-run.
	ChangesOnRequest Effect = "changes on request"
	// Changes is the effect of commands that change something. They have --dry-run.
	Changes Effect = "changes"
	// Irreversible commands can make a change that cannot be undone. They have --dry-run and --yes, and ask for confirmation on a terminal.
	Irreversible Effect = "irreversible"
)

const (
	effectAnnotation = "kvorum.effect"
	dryRunFlag       = "dry-run"
	yesFlag          = "yes"
)

// Declare records the effect of cmd, and returns cmd. AddDryRun and AddYes call it, so most commands that change something do not need to.
func Declare(effect Effect, cmd *cobra.Command) *cobra.Command {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[effectAnnotation] = string(effect)
	return cmd
}

// EffectOf returns the effect that cmd declares, or an empty string if it declares none.
func EffectOf(cmd *cobra.Command) Effect { return Effect(cmd.Annotations[effectAnnotation]) }

// AddDryRun adds the --dry-run flag, and declares that cmd changes something.
func AddDryRun(cmd *cobra.Command, dryRun *bool) {
	cmd.Flags().BoolVar(dryRun, dryRunFlag, false, "show what would be done without changing anything")
	if EffectOf(cmd) != Irreversible {
		Declare(Changes, cmd)
	}
}

// AddYes adds the --yes flag, and declares that cmd is irreversible. yes may be nil if the command only calls ConfirmOnTerminal or ConfirmOnCluster,
// which read the flag themselves.
func AddYes(cmd *cobra.Command, yes *bool) {
	if yes == nil {
		yes = new(bool)
	}
	cmd.Flags().BoolVarP(yes, yesFlag, "y", false, "skip the confirmation prompt")
	Declare(Irreversible, cmd)
}
