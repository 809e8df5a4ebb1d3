// Command kvorum is a Kafka-compatible cluster in one binary, without ZooKeeper. It runs brokers and controllers, formats their directories, and
// administers clusters.
//
// This package assembles the command tree and maps errors to exit statuses. Its tests run whole commands, and share one package so that the server
// is linked only once. The commands are in these directories:
//   - internal/server runs a node through package node.
//   - internal/cmd has one package per command group. Each parses flags, calls package admin and prints the result.
//   - internal/compat has the replacements for the Apache Kafka tools.
//
// The other packages under internal are shared by the commands. Start with cli, connect, env and output.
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

	"kvorum/admin/failure"
	"kvorum/cmd/kvorum/internal/advice"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/cmd/acl"
	"kvorum/cmd/kvorum/internal/cmd/apply"
	"kvorum/cmd/kvorum/internal/cmd/client"
	"kvorum/cmd/kvorum/internal/cmd/cluster"
	"kvorum/cmd/kvorum/internal/cmd/console"
	"kvorum/cmd/kvorum/internal/cmd/group"
	"kvorum/cmd/kvorum/internal/cmd/guardrail"
	"kvorum/cmd/kvorum/internal/cmd/kubernetes"
	"kvorum/cmd/kvorum/internal/cmd/metadata"
	"kvorum/cmd/kvorum/internal/cmd/migrate"
	"kvorum/cmd/kvorum/internal/cmd/mirror"
	"kvorum/cmd/kvorum/internal/cmd/partitions"
	"kvorum/cmd/kvorum/internal/cmd/profile"
	"kvorum/cmd/kvorum/internal/cmd/quorum"
	"kvorum/cmd/kvorum/internal/cmd/quota"
	"kvorum/cmd/kvorum/internal/cmd/storage"
	"kvorum/cmd/kvorum/internal/cmd/tls"
	"kvorum/cmd/kvorum/internal/cmd/token"
	"kvorum/cmd/kvorum/internal/cmd/topic"
	"kvorum/cmd/kvorum/internal/cmd/transaction"
	"kvorum/cmd/kvorum/internal/cmd/user"
	"kvorum/cmd/kvorum/internal/cmd/version"
	"kvorum/cmd/kvorum/internal/compat"
	"kvorum/cmd/kvorum/internal/completion"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/redact"
	"kvorum/cmd/kvorum/internal/server"
	"kvorum/config/external"
	"kvorum/node"
	_ "kvorum/security/mskiam" // Every command can authenticate with AWS IAM.
)

// restartProcess is the result of run for a node that needs a new process. It is never an exit status.
const restartProcess = -1

func main() {
	// A dependency redirects package log to its own format. This restores one format for all libraries that use a default logger.
	slog.SetDefault(external.RedactingLogger(slog.New(slog.NewTextHandler(os.Stderr, nil)), redact.Text))
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, compat.ProgramArgs(os.Args), os.Environ(), os.Stdin, os.Stdout, os.Stderr)
	if code == restartProcess {
		code = exit.Failure
		if ctx.Err() == nil {
			output.Fprintln(os.Stderr, "kvorum: start the node again to repair its metadata log, because it cannot restart itself:", server.Restart())
		}
	}
	stop()
	os.Exit(code)
}

// run executes one command until it finishes or ctx is done, and returns the exit status. vars holds the command's environment variables.
func run(ctx context.Context, args []string, vars env.Vars, stdin io.Reader, stdout, stderr io.Writer) int {
	root := rootFor(args)
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		completion.Register(root) // only on demand, to keep other commands' startup fast
	}
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := execute(env.NewContext(ctx, vars), root, args)
	connect.WarnOfUnreachable(cmd)
	err = cli.ExplainFlagSets(err)
	var unhealthy exit.UnhealthyError
	var failed failure.Failures
	switch {
	case err == nil, errors.Is(err, cli.ErrVersionPrinted):
		return exit.OK
	case errors.Is(err, node.ErrRestart):
		return restartProcess
	case errors.As(err, new(exit.SilentError)):
		return exit.Failure
	case cmd.Name() == apply.DiffName && cmd.Parent() == root: // diff reserves exit.Failure for differences
		output.Fprintln(stderr, "kvorum:", output.Preformatted(advice.Message(err)))
		return exit.Unhealthy
	case errors.As(err, &failed):
		for line := range strings.SplitSeq(advice.Message(err), "\n") {
			output.Fprintln(stderr, "kvorum:", line)
		}
		return exit.Failure
	case errors.As(err, &unhealthy):
		output.Fprintln(stderr, "kvorum:", output.Preformatted(advice.Message(err)))
		return exit.Unhealthy
	}
	output.Fprintln(stderr, "kvorum:", output.Preformatted(advice.Message(err)))
	return exit.Failure
}

// execute runs the command that args select, and returns that command.
func execute(ctx context.Context, root *cobra.Command, args []string) (*cobra.Command, error) {
	args, err := compat.TranslateArgs(root, args)
	if err != nil {
		return root, err
	}
	cli.WarnOfRepeatedFlags(root, args)
	root.SetArgs(args)
	return root.ExecuteContextC(ctx)
}

// topLevel maps the name of each top-level command to its constructor.
var topLevel = map[string]func() *cobra.Command{
	"acl": acl.Command, "apply": apply.Command, "client": client.Command, "cluster": cluster.Command, "compat": compat.Command, "console": console.Command,
	"dev": server.DevCommand, "diff": apply.DiffCommand, "export": apply.ExportCommand, "group": group.Command, "guardrail": guardrail.Command,
	"kubernetes": kubernetes.Command, "metadata": metadata.Command, "migrate": migrate.Command, "mirror": mirror.Command, "partitions": partitions.Command,
	"profile": profile.Command, "quorum": quorum.Command, "quota": quota.Command, "server": server.Command, "storage": storage.Command, "tls": tls.Command,
	"token": token.Command, "topic": topic.Command, "transaction": transaction.Command, "user": user.Command, "version": version.Command,
}

// sections arranges the top-level commands in the help. The first section has the commands without a heading of their own.
var sections = []struct {
	title    string
	commands []string
}{
	{"", []string{"version", "compat"}},
	{"Getting started", []string{"dev", "console", "profile"}},
	{"Topics and consumers", []string{"topic", "group", "transaction", "client"}},
	{"Topics as code", []string{"apply", "diff", "export"}},
	{"Cluster operations", []string{"cluster", "partitions", "quorum", "metadata"}},
	{"Security", []string{"acl", "user", "quota", "guardrail", "token", "tls"}},
	{"Nodes and migration", []string{"server", "storage", "migrate", "mirror", "kubernetes"}},
}

// rootFor is like rootCommand, but builds only the top-level command that args name. Building all commands takes more CPU time than running most of them.
func rootFor(args []string) *cobra.Command {
	// The cluster commands recommend other commands, and look up their flags (connect.BrokerFlags.AddToAdvice).
	if len(args) == 0 || topLevel[args[0]] == nil || args[0] == "cluster" {
		return rootCommand()
	}
	return rootOf(build(args[0]))
}

func rootCommand() *cobra.Command {
	var commands []*cobra.Command
	var titles []*cobra.Group
	for _, s := range sections {
		if s.title != "" {
			titles = append(titles, &cobra.Group{ID: s.title, Title: s.title})
		}
		for _, name := range s.commands {
			cmd := build(name)
			cmd.GroupID = s.title
			commands = append(commands, cmd)
		}
	}
	root := rootOf(commands...)
	root.AddGroup(titles...)
	return root
}

// build returns the top-level command with the given name.
func build(name string) *cobra.Command {
	cmd := topLevel[name]()
	if name != "compat" { // The Apache Kafka tools get no aliases.
		cli.AddAliases(cmd)
	}
	return cmd
}

func rootOf(commands ...*cobra.Command) *cobra.Command {
	root := &cobra.Command{
		Use:   "kvorum",
		Short: "Run and manage a Kafka-compatible cluster, in one binary and without ZooKeeper",
		Long: "Run and manage a Kafka-compatible cluster, in one binary and without ZooKeeper.\n\n" +
			"To try it, run `kvorum dev`. It starts a local cluster with a web console, and needs no configuration.\n\n" +
			"Commands that change something accept --dry-run. Commands that cannot be undone ask for confirmation on a terminal, unless you use --yes.",
		Args:          cobra.NoArgs,
		RunE:          cli.NeedSubcommand,
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.AddCommand(commands...)
	cli.AddVersionFlag(root, version.Current().Line())
	root.SetFlagErrorFunc(cli.ExplainFlag)
	cli.SetHelp(root)
	cli.AddUsageHints(root)
	cli.HidePlaceholderDefaults(root)
	return root
}
