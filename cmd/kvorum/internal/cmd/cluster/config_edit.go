package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/admin"
	"kvorum/admin/cluster"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configs"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/internal/textfile"
)

func configEditCommand(flags *connect.BrokerFlags) *cobra.Command {
	var broker int32
	var dryRun, anyKey, yes bool
	cmd := &cobra.Command{
		Use: "edit", Short: "Edit dynamic broker configs in a text editor", Args: cobra.NoArgs,
		Long: "Edit the cluster-wide dynamic broker configs, or one broker's with --broker, in a text editor\n" +
			"($VISUAL, $EDITOR or vi). Each line is KEY=VALUE.\n\n" +
			"When the editor exits, the command shows the changes and asks for confirmation before applying them.\n" +
			"Deleting a line reverts the config to its value in server.properties. Sensitive configs are not\n" +
			"shown, and keep their value unless you add a line that sets them.",
		Example: "  kvorum cluster config edit\n  EDITOR=nano kvorum cluster config edit --broker 1\n  kvorum cluster config edit --dry-run",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error {
				before, hidden, err := dynamicConfigs(ctx, c, broker)
				if err != nil {
					return err
				}
				path, err := writeConfigs(env.Of(cmd).TempDir(), before, hidden, brokerName(broker))
				if err != nil {
					return err
				}
				e := editing{cluster: c, broker: broker, dryRun: dryRun, anyKey: anyKey, yes: yes}
				if err := e.run(ctx, cmd, path, before); err != nil {
					return fmt.Errorf("%w (your edits are saved in %s)", err, path)
				}
				return os.Remove(path)
			})
		},
	}
	addBroker(cmd, &broker)
	cmd.Flags().BoolVar(&anyKey, "any-key", false, "allow configs that no broker recognizes, such as plugin configs")
	cli.AddYes(cmd, &yes)
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

// editing holds the state of one `config edit` run after the temporary file has been written.
type editing struct {
	cluster             *admin.Cluster
	broker              int32
	dryRun, anyKey, yes bool
}

func (e *editing) run(ctx context.Context, cmd *cobra.Command, path string, before map[string]string) error {
	if err := openEditor(ctx, path); err != nil {
		return err
	}
	after, err := readConfigs(path)
	if err != nil {
		return err
	}
	set, remove := map[string]string{}, []string{}
	for key, value := range after {
		if old, ok := before[key]; !ok || old != value {
			set[key] = value
		}
	}
	for _, key := range slices.Sorted(maps.Keys(before)) {
		if _, ok := after[key]; !ok {
			remove = append(remove, key)
		}
	}
	if len(set)+len(remove) == 0 {
		_, err := output.Fprintln(cmd.OutOrStdout(), "no changes")
		return err
	}
	a := alteration{broker: e.broker, set: set, remove: remove, anyKey: e.anyKey}
	changes, err := a.check(ctx, e.cluster)
	if err != nil {
		return err
	}
	if err := output.WriteTable(cmd.OutOrStdout(), configs.ChangeTable(changes)); err != nil {
		return err
	}
	if e.dryRun {
		output.Record(cmd, output.Result{Name: brokerName(e.broker), Action: "alter", DryRun: true, Details: changes})
		return nil
	}
	if !e.yes {
		if err := cli.Confirm(cmd, "apply these changes to "+brokerName(e.broker)+"?"); err != nil {
			return err
		}
	}
	if err := a.do(ctx, e.cluster, false); err != nil {
		return err
	}
	err = output.ReportResult(cmd, false, "alter", "altered", []string{brokerName(e.broker)})
	output.RecordDetails(cmd, changes)
	return err
}

// dynamicConfigs returns the dynamic configs and, separately, the names of the sensitive ones.
func dynamicConfigs(ctx context.Context, c *admin.Cluster, broker int32) (set map[string]string, hidden []string, err error) {
	configs, err := cluster.BrokerConfigs(ctx, c, broker)
	if err != nil {
		return nil, nil, err
	}
	source := "DYNAMIC_BROKER_CONFIG"
	if broker < 0 {
		source = "DYNAMIC_DEFAULT_BROKER_CONFIG"
	}
	set = map[string]string{}
	for _, f := range configs {
		switch {
		case f.Source != source:
		case f.Sensitive:
			hidden = append(hidden, f.Key)
		default:
			set[f.Key] = f.Value
		}
	}
	return set, hidden, nil
}

// Values are escaped so that each one occupies a single line of the file.
var (
	escaped   = strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`)
	unescaped = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\r`, "\r")
)

func writeConfigs(dir string, set map[string]string, hidden []string, of string) (path string, err error) {
	file, err := os.CreateTemp(dir, "kvorum-configs-*.properties")
	if err != nil {
		return "", err
	}
	text := "# Dynamic configs for " + of + ", as KEY=VALUE. Delete a line to revert to the value in server.properties.\n"
	for _, key := range hidden {
		text += "# " + key + " is set but hidden. It keeps its value unless you add a line that sets it.\n"
	}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		text += key + "=" + escaped.Replace(set[key]) + "\n"
	}
	_, err = file.WriteString(text)
	return file.Name(), errors.Join(err, file.Close())
}

func readConfigs(path string) (map[string]string, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	set := map[string]string{}
	number := 0
	for line := range strings.Lines(text) {
		number++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		if _, twice := set[key]; twice {
			return nil, fmt.Errorf("line %d: duplicate config %s", number, key)
		}
		if !ok || key == "" {
			return nil, fmt.Errorf("line %d: expected KEY=VALUE, got %q", number, line)
		}
		set[key] = unescaped.Replace(value)
	}
	return set, nil
}

// openEditor opens a file in the user's editor and waits for the editor to exit. As in git, the environment variables hold a command line.
func openEditor(ctx context.Context, path string) error {
	vars := env.FromContext(ctx)
	editor := cmp.Or(vars.Get("VISUAL"), vars.Get("EDITOR"), "vi")
	command := exec.CommandContext(ctx, "sh", "-c", editor+` "$1"`, editor, path)
	if runtime.GOOS == "windows" {
		words := append(strings.Fields(editor), path)
		command = exec.CommandContext(ctx, words[0], words[1:]...)
	}
	command.Env = vars
	command.Stdin, command.Stdout, command.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := command.Run(); err != nil {
		return fmt.Errorf("no changes made: editor %q failed: %w", editor, err)
	}
	return nil
}
