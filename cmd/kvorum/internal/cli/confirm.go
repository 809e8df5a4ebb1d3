package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/output"
)

// NoPromptVariable is the environment variable that makes commands behave as they do without a terminal. It is for existing scripts that inherit one.
const NoPromptVariable = "KVORUM_NO_PROMPT"

// Prompts reports whether ConfirmOnTerminal would prompt: standard input and standard error are terminals, the process is in the foreground, and none
// of --yes, --dry-run and NoPromptVariable is set. Commands use it to skip work that only the prompt needs.
func Prompts(cmd *cobra.Command) bool {
	for _, name := range []string{yesFlag, dryRunFlag} {
		if flag := cmd.Flag(name); flag != nil && flag.Value.String() == "true" {
			return false
		}
	}
	if disabled, _ := strconv.ParseBool(env.Of(cmd).Get(NoPromptVariable)); disabled { // An invalid value keeps the prompt.
		return false
	}
	stdin, isFile := cmd.InOrStdin().(*os.File)
	return isFile && output.IsTerminal(stdin) && output.IsTerminal(cmd.ErrOrStderr()) && !inBackground(stdin)
}

// ConfirmOnTerminal is like Confirm if Prompts is true. Otherwise it returns nil, so that scripts run without a prompt. The question must name the
// objects that are affected, and their cluster or directory.
func ConfirmOnTerminal(cmd *cobra.Command, question string) error {
	if !Prompts(cmd) {
		return nil
	}
	return Confirm(cmd, question)
}

// ConfirmOnCluster is like ConfirmOnTerminal, and completes the question with the ID and an address of the cluster. action is the start of the
// question, such as "Delete user alice". It sends requests only if it prompts.
func ConfirmOnCluster(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, action string) error {
	if !Prompts(cmd) {
		return nil
	}
	info, err := cluster.Describe(ctx, c)
	if info == nil {
		return fmt.Errorf("cannot identify the cluster for the confirmation prompt (--yes skips it): %w", err)
	}
	name := info.ClusterID
	if i := slices.IndexFunc(info.Brokers, func(b cluster.BrokerInfo) bool { return b.Answers() }); i >= 0 {
		name += " (" + info.Brokers[i].Address() + ")"
	}
	return Confirm(cmd, fmt.Sprintf("%s on cluster %s?", action, name))
}

// Named lists objects for a question, such as "user alice" or "2 users (alice, bob)". It never abbreviates the list.
func Named(noun string, names []string) string {
	if len(names) == 1 {
		return noun + " " + names[0]
	}
	return output.Count(len(names), noun) + " (" + strings.Join(names, ", ") + ")"
}

// maxAnswerBytes ends an answer that has no newline.
const maxAnswerBytes = 4096

// Confirm prompts the user and returns an error unless the answer is yes. Without a terminal, it reads the answer from standard input.
func Confirm(cmd *cobra.Command, question string) error {
	output.Fprintf(cmd.ErrOrStderr(), "%s [y/N] ", question)
	answered := make(chan string, 1)
	go func() { // keeps blocking on input if the command is interrupted
		line, _ := bufio.NewReader(io.LimitReader(cmd.InOrStdin(), maxAnswerBytes)).ReadString('\n')
		answered <- line
	}()
	select {
	case <-cmd.Context().Done():
		output.Fprintln(cmd.ErrOrStderr())
		return errors.New("interrupted: no changes made")
	case line := <-answered:
		switch answer := strings.ToLower(strings.TrimSpace(line)); {
		case answer == "y" || answer == "yes":
			return nil
		case line == "":
			output.Fprintln(cmd.ErrOrStderr())
			return errors.New("no confirmation on standard input, no changes made: use --yes to skip the prompt")
		}
	}
	return errors.New("canceled: no changes made")
}
