package main

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/compat"
	"kvorum/cmd/kvorum/internal/exit"
)

// allCommands returns c and all commands below it.
func allCommands(c *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{c}
	for _, sub := range c.Commands() {
		all = append(all, allCommands(sub)...)
	}
	return all
}

func pathOf(c *cobra.Command) []string { return strings.Fields(c.CommandPath())[1:] }

// nativeCommands returns the commands that do something, by path. It omits the Apache Kafka tools, which keep Apache Kafka's options.
func nativeCommands() map[string]*cobra.Command {
	found := map[string]*cobra.Command{}
	for _, c := range allCommands(rootCommand())[1:] {
		// A group that has its own action, such as `cluster features`, also has its own flags.
		if path := pathOf(c); path[0] != "compat" && (!c.HasSubCommands() || c.LocalNonPersistentFlags().HasFlags()) {
			found[strings.Join(path, " ")] = c
		}
	}
	return found
}

// checkSafety returns an error if the flags of a command do not match the effect that it declares.
func checkSafety(c *cobra.Command) error {
	effect := cli.EffectOf(c)
	switch changes := effect == cli.ChangesOnRequest || effect == cli.Changes || effect == cli.Irreversible; {
	case effect == "":
		return fmt.Errorf("%s declares no effect: call cli.Declare, cli.AddDryRun or cli.AddYes", c.CommandPath())
	case changes != (c.Flag("dry-run") != nil):
		return fmt.Errorf("%s (%s): exactly the commands that change something must have --dry-run", c.CommandPath(), effect)
	case (effect == cli.Irreversible) != (c.Flag("yes") != nil):
		return fmt.Errorf("%s (%s): exactly the irreversible commands must have --yes", c.CommandPath(), effect)
	}
	return nil
}

func TestEveryCommandFollowsTheSafetyRule(t *testing.T) {
	t.Parallel()
	commands := nativeCommands()
	for _, c := range commands {
		if err := checkSafety(c); err != nil {
			t.Error(err)
		}
	}
	for _, path := range []string{
		"user delete", "token expire", "acl delete", "transaction abort", "transaction resolve", "migrate finalize", "migrate rollback", "migrate restore",
		"quorum remove", "quorum recover execute", "quorum recover abort", "storage replace-controller", "apply", "topic delete",
	} {
		if cli.EffectOf(commands[path]) != cli.Irreversible {
			t.Errorf("%s must be irreversible", path)
		}
	}
	for _, effect := range []cli.Effect{"", cli.Changes, cli.Irreversible} {
		if checkSafety(cli.Declare(effect, &cobra.Command{Use: "new"})) == nil {
			t.Errorf("a command with effect %q and no flags passes the check", effect)
		}
	}
}

// checkAllBut fails for each command that lacks a feature, unless exceptions gives a reason. It also fails for an exception that is not needed.
func checkAllBut(t *testing.T, feature string, exceptions map[string]string, has func(*cobra.Command) bool) {
	t.Helper()
	commands := nativeCommands()
	for _, path := range slices.Sorted(maps.Keys(commands)) {
		if _, excepted := exceptions[path]; !excepted && !has(commands[path]) {
			t.Errorf("%s has no %s", path, feature)
		}
	}
	for path := range exceptions {
		if c := commands[path]; c == nil || has(c) {
			t.Errorf("%s needs no exception for %s", path, feature)
		}
	}
}

func shorthandOf(c *cobra.Command, name string) string {
	if f := c.Flag(name); f != nil {
		return f.Shorthand
	}
	return ""
}

func TestEveryCommandPrintsJSON(t *testing.T) {
	t.Parallel()
	checkAllBut(t, "-o json", map[string]string{
		"server": "has no result, and --log-format selects JSON logs", "dev": "like server", "console": "runs until it is stopped",
		"topic consume": "-o is --offset, which also accepts json", "kubernetes watch-ca": "runs until it is stopped",
	}, func(c *cobra.Command) bool {
		return slices.ContainsFunc([]string{"output", "output-format"}, func(name string) bool {
			return shorthandOf(c, name) == "o" && strings.Contains(c.Flag(name).Usage, "json")
		})
	})
}

func TestEveryOnlineCommandHasBrokersFlag(t *testing.T) {
	t.Parallel()
	connectionFlags := []string{"timeout", "profile", "command-config", "bootstrap-server", "bootstrap-controller", "zookeeper"}
	checkAllBut(t, "-b", map[string]string{
		"migrate restore":            "the whole cluster is stopped",
		"storage replace-controller": "joins the Raft quorum of the controllers in its server.properties, which no broker can forward",
	}, func(c *cobra.Command) bool {
		online := slices.ContainsFunc(connectionFlags, func(name string) bool { return c.Flag(name) != nil })
		return !online || shorthandOf(c, "brokers") == "b"
	})
}

func TestHelpFitsTheWidthAndExamplesAreValidShell(t *testing.T) {
	var script strings.Builder
	for _, c := range allCommands(wholeCommand()) {
		help := done(t, append(pathOf(c), "--help")...)
		for line := range strings.SplitSeq(help, "\n") {
			if utf8.RuneCountInString(strings.ReplaceAll(line, "\t", "        ")) > cli.HelpWidth {
				t.Errorf("%s --help: this line is wider than %d columns:\n%s", c.CommandPath(), cli.HelpWidth, line)
			}
		}
		_, examples, _ := strings.Cut(help, "\nExamples:\n")
		examples, _, _ = strings.Cut(examples, "\n\n")
		script.WriteString(examples + "\n")
	}
	shell := exec.CommandContext(t.Context(), "sh", "-n") // only parses
	shell.Stdin = strings.NewReader(script.String())
	if out, err := shell.CombinedOutput(); err != nil || !strings.Contains(script.String(), "kvorum dev") {
		t.Errorf("the examples are not valid shell: %v: %s", err, out)
	}
}

func TestTopLevelHelpIsGrouped(t *testing.T) {
	t.Parallel()
	want(t, done(t, "--help"), "run `kvorum dev`", "Getting started:\n", "Security:\n  acl ")
	for _, c := range rootCommand().Commands() {
		if c.GroupID == "" && c.Name() != "version" && c.Name() != "compat" {
			t.Errorf("%s is in no group", c.Name())
		}
	}
}

// TestPartialTreesMatchTheWholeTree checks that a command is the same whether or not the other top-level commands are built.
func TestPartialTreesMatchTheWholeTree(t *testing.T) {
	t.Parallel()
	root := rootCommand()
	if len(root.Commands()) != len(topLevel) {
		t.Errorf("the help lists %d of %d top-level commands", len(root.Commands()), len(topLevel))
	}
	for _, whole := range root.Commands() {
		partial, _, err := rootFor([]string{whole.Name()}).Find([]string{whole.Name()})
		if err != nil || topLevel[whole.Name()] == nil || commandReference(partial) != commandReference(whole) {
			t.Errorf("%s differs from the command in the whole tree: %v", whole.Name(), err)
		}
	}
}

func TestAliases(t *testing.T) {
	t.Parallel()
	root := rootCommand()
	for typed, meant := range map[string]string{
		"topic ls": "list", "topic rm": "delete", "topic get": "describe", "group rm": "delete", "cluster config get": "describe", "acl get": "list",
		"profile get": "print", "quorum rm": "remove", "partitions set-aside ls": "list", "compat kafka-transactions ls": "kafka-transactions",
	} {
		if c, _, err := root.Find(strings.Fields(typed)); err != nil || c.Name() != meant {
			t.Errorf("%s runs %s (%v), want %s", typed, c.Name(), err, meant)
		}
	}
}

func TestSuggestionsNeverChangeAnything(t *testing.T) {
	t.Parallel()
	for _, c := range allCommands(rootCommand())[1:] {
		changes := cli.EffectOf(c) == cli.Changes || cli.EffectOf(c) == cli.Irreversible
		err := c.Parent().Args(c.Parent(), []string{c.Name() + "x"})
		_, suggested, _ := strings.Cut(strings.TrimSuffix(err.Error(), "?"), "did you mean ")
		if slices.Contains(strings.Split(suggested, " or "), c.Name()) == changes {
			t.Errorf("%s (%s): %v", c.CommandPath(), cli.EffectOf(c), err)
		}
	}
}

func TestLinkWithToolNameRunsTheTool(t *testing.T) {
	for _, tool := range compat.Command().Commands() {
		for _, name := range []string{tool.Name(), "/opt/kafka/bin/" + tool.Name() + ".sh"} {
			if got := compat.ProgramArgs([]string{name, "--list"}); !slices.Equal(got, []string{"compat", tool.Name(), "--list"}) {
				t.Errorf("%s runs %v", name, got)
			}
		}
	}
	if got := compat.ProgramArgs([]string{"kafka-kvorum", "version"}); !slices.Equal(got, []string{"version"}) {
		t.Errorf("a renamed binary runs %v", got)
	}
	binary, err := os.Executable()
	link := filepath.Join(t.TempDir(), "kafka-features.sh")
	if err == nil {
		err = os.Symlink(binary, link)
	}
	if err != nil {
		t.Fatal(err)
	}
	tool := exec.CommandContext(t.Context(), link, "version-mapping")
	tool.Env = bareShell.with("KVORUM_TEST_MAIN=1").vars
	direct := kvorum(t, "compat", "kafka-features", "version-mapping")
	if out, err := tool.Output(); err != nil || direct.code != exit.OK || string(out) != direct.stdout {
		t.Errorf("the link printed %q (%v), want %+v", out, err, direct)
	}
}
