// Command kvorum is a Kafka-compatible cluster in one binary, without ZooKeeper. It runs brokers and controllers, formats their directories, and
// administers clusters.
//
// Each file holds one group of commands. Package node implements the server, and package admin implements most administrative operations.
package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/config/external"
)

// Exit statuses, which scripts may rely on.
const (
	exitOK        = 0
	exitError     = 1
	exitUnhealthy = 2
)

func main() {
	// A dependency redirects package log to its own format. This restores one format for all libraries that use a default logger.
	slog.SetDefault(external.RedactingLogger(slog.New(slog.NewTextHandler(os.Stderr, nil)), withoutResolvedValues))
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// run executes one command until it finishes or ctx is done, and returns the exit status.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	root := rootFor(args)
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		addCompletion(root) // only on demand, to keep other commands' startup fast
	}
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := execute(ctx, root, args)
	err = explainFlagSets(err)
	var unhealthy unhealthyError
	var failed admin.Failures
	switch {
	case err == nil, errors.Is(err, errAnswered):
		return exitOK
	case errors.As(err, new(exitCode)):
		return exitError
	case cmd.Name() == diffName && cmd.Parent() == root: // diff reserves exitError for differences
		fprintln(stderr, "kvorum:", preformatted(withAdvice(err)))
		return exitUnhealthy
	case errors.As(err, &failed):
		for line := range strings.SplitSeq(withAdvice(err), "\n") {
			fprintln(stderr, "kvorum:", line)
		}
		return exitError
	case errors.As(err, &unhealthy):
		fprintln(stderr, "kvorum:", preformatted(withAdvice(err)))
		return exitUnhealthy
	}
	fprintln(stderr, "kvorum:", preformatted(withAdvice(err)))
	return exitError
}

// execute runs the command that args select, and returns that command.
func execute(ctx context.Context, root *cobra.Command, args []string) (*cobra.Command, error) {
	args, err := translateToolArgs(root, args)
	if err != nil {
		return root, err
	}
	warnOfRepeatedFlags(root, args)
	root.SetArgs(args)
	return root.ExecuteContextC(ctx)
}

// rootFor is like rootCommand, but if args start a node it builds only that command. This shortens the node's startup time.
func rootFor(args []string) *cobra.Command {
	if len(args) > 0 {
		switch args[0] {
		case "server":
			return rootOf(serverCommand())
		case "dev":
			return rootOf(devCommand())
		}
	}
	return rootCommand()
}

func rootCommand() *cobra.Command {
	commands := []*cobra.Command{
		devCommand(), serverCommand(), storageCommand(), quorumCommand(), topicCommand(), metadataCommand(), migrateCommand(),
		groupCommand(), transactionCommand(), clusterCommand(), partitionsCommand(), profileCommand(), compatCommand(), versionCommand(),
		tlsCommand(), aclCommand(), userCommand(), quotaCommand(), tokenCommand(), consoleCommand(),
	}
	return rootOf(append(commands, declaredCommands()...)...)
}

func rootOf(commands ...*cobra.Command) *cobra.Command {
	root := &cobra.Command{
		Use:           "kvorum",
		Short:         "Run and manage a Kafka-compatible cluster, in one binary and without ZooKeeper",
		Args:          cobra.NoArgs,
		RunE:          needSubcommand,
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.AddCommand(commands...)
	addVersionFlag(root, thisBuild().line())
	root.SetFlagErrorFunc(explainFlag)
	addUsageHints(root)
	hidePlaceholderDefaults(root)
	return root
}

// unhealthyError makes the process exit with exitUnhealthy.
type unhealthyError string

func (e unhealthyError) Error() string { return string(e) }

// usageError is an error in the command's arguments or flags.
type usageError string

func (e usageError) Error() string { return string(e) }

// needSubcommand prints the help of a command group that was run without a subcommand.
func needSubcommand(cmd *cobra.Command, _ []string) error {
	if err := cmd.Help(); err != nil {
		return err
	}
	return usageError("missing subcommand")
}

func addDryRun(cmd *cobra.Command, dryRun *bool) {
	cmd.Flags().BoolVar(dryRun, "dry-run", false, "show what would be done without changing anything")
}

// must panics on an error that only a bug in this package can cause.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
