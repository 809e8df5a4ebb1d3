package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/env"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/patterns"
	"kvorum/config/external"
	"kvorum/config/jaas"
	"kvorum/internal/kafka"
	"kvorum/internal/plural"
	"kvorum/internal/textfile"
	"kvorum/migration/brokerconfig"
	"kvorum/node"
)

const brokerConfigLong = "Convert a broker's server.properties for the next step of a migration. The values of --to are:\n\n" +
	"  migration     ZooKeeper mode, also registered with the controllers\n" +
	"  apache-kraft  Apache Kafka broker in KRaft mode, on the same log directories\n" +
	"  kvorum        kvorum broker, on the same log directories\n\n" +
	"Comments and line order are preserved. The command explains each config that it changes, adds, drops\n" +
	"or refuses, and each unchanged config whose meaning changes.\n\n" +
	"If a config is refused, the command writes nothing and exits with status 2. Some refusals can be\n" +
	"overridden with --allow KEY, as the output indicates. The line is then kept for an Apache Kafka\n" +
	"broker and dropped for a kvorum broker.\n\n" +
	"Keep the original file. You need it to roll back."

// brokerConfigFlags holds the flags of `kvorum migrate broker-config`.
type brokerConfigFlags struct {
	brokerconfig.Options
	to        string
	id        int32
	out       string
	overwrite bool
	dryRun    bool
	all       bool
	jaasFile  string
}

func brokerConfigCommand() *cobra.Command {
	var f brokerConfigFlags
	var out output.Printer
	cmd := &cobra.Command{
		Use: "broker-config FILE", Short: "Convert a broker's server.properties for the next migration step", Args: cobra.ExactArgs(1), Long: brokerConfigLong,
		Example: "  kvorum migrate broker-config server.properties --to migration --controllers 3001@c1:9093,3002@c2:9093,3003@c3:9093 " +
			"--out migration.properties\n" +
			"  kvorum migrate broker-config migration.properties --to apache-kraft --out kraft.properties\n" +
			"  kvorum migrate broker-config kraft.properties --to kvorum --jaas-file jaas.conf --out kvorum.properties\n" +
			"  kvorum migrate broker-config server.properties --to kvorum --controllers c1:9093,c2:9093 -o json",
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, &out, args[0]) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.to, "to", "", "target mode: migration, apache-kraft or kvorum")
	flags.StringVar(&f.Controllers, "controllers", "", "comma-separated controllers, as ID@HOST:PORT or HOST:PORT (default: from the file)")
	flags.StringVar(&f.ControllerProtocol, "controller-protocol", "",
		"security protocol of the controller listener: PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL (default: from the file, or the inter-broker protocol)")
	flags.StringVar(&f.jaasFile, "jaas-file", "",
		"with --to kvorum, the broker's JAAS file, whose credentials are copied into the new file (default: from $KAFKA_OPTS)")
	flags.Int32Var(&f.id, "id", -1, "broker ID, if the file does not set one; use broker.id from meta.properties in the log directory")
	flags.StringSliceVar(&f.Allow, "allow", nil, "comma-separated refused configs to allow; a trailing * matches a prefix")
	flags.StringVar(&f.out, "out", "", "output file, or - for standard output (default: write no file)")
	flags.BoolVar(&f.overwrite, "overwrite", false, "overwrite the output file if it exists")
	flags.BoolVar(&f.all, "all", false, "also list unchanged configs")
	cli.Must(cmd.MarkFlagRequired("to"))
	cli.Must(cmd.RegisterFlagCompletionFunc("to", cobra.FixedCompletions([]string{"migration", "apache-kraft", "kvorum"}, cobra.ShellCompDirectiveNoFileComp)))
	cli.AddDryRun(cmd, &f.dryRun)
	out.Add(cmd)
	return cmd
}

func (f *brokerConfigFlags) run(cmd *cobra.Command, out *output.Printer, name string) error {
	f.Target, f.ID = brokerconfig.Target(f.to), kafka.BrokerID(f.id)
	if !slices.Contains(brokerconfig.Targets, f.Target) {
		return exit.UsageError(fmt.Sprintf("invalid --to %q: must be migration, apache-kraft or kvorum", f.to))
	}
	text, err := textfile.ReadProperties(name)
	if err != nil {
		return err
	}
	if f.Target == brokerconfig.Kvorum {
		f.Providers, f.CheckFiles = external.NewProvider, node.CheckListenerFiles
		f.jaasFile = cmp.Or(f.jaasFile, jaas.FileOf(configfile.JavaOptions(env.Of(cmd))))
		if f.JAAS, err = external.ReadJAAS(f.jaasFile, configfile.JavaOptions(env.Of(cmd))); err != nil {
			return err
		}
	}
	result, err := brokerconfig.Convert(text, f.Options)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	keys := patterns.Of("config", result.Notes, func(n brokerconfig.Note) string { return n.Key })
	patterns.Input{Name: "--allow", Syntax: patterns.Prefix, Among: keys, PlainNames: true}.Report(cmd, f.Allow...)
	stdout := cmd.OutOrStdout()
	if f.out == "-" { // keep the notes out of the converted file
		cmd.SetOut(cmd.ErrOrStderr())
	}
	if err := f.explain(cmd, out, result); err != nil {
		return err
	}
	if n := len(result.Refused()); n > 0 {
		return exit.UnhealthyError(fmt.Sprintf("%s refused in %s: no file was written", plural.Phrase(n, "config was", "configs were"), name))
	}
	return f.write(stdout, cmd.ErrOrStderr(), name, result.Text)
}

// explain prints the notes on the conversion.
func (f *brokerConfigFlags) explain(cmd *cobra.Command, out *output.Printer, r *brokerconfig.Result) error {
	if !out.IsTable() {
		return out.Print(cmd, struct {
			Target  brokerconfig.Target `json:"target"`
			Refused bool                `json:"refused"`
			Notes   []brokerconfig.Note `json:"notes"`
		}{f.Target, len(r.Refused()) > 0, r.Notes}, nil)
	}
	same := 0
	for _, n := range r.Notes {
		if n.Action == brokerconfig.Kept && n.Why == "" && !f.all {
			same++
			continue
		}
		printNote(cmd.OutOrStdout(), &n)
	}
	if same > 0 {
		output.Fprintf(cmd.OutOrStdout(), "%s unchanged\n", plural.Phrase(same, "other config is", "other configs are"))
	}
	return nil
}

// printNote prints a note as a paragraph, because the reasons are too long for a table.
func printNote(w io.Writer, n *brokerconfig.Note) {
	line := ""
	if n.Line > 0 {
		line = " (line " + strconv.Itoa(n.Line) + ")"
	}
	value := n.To
	if n.Action == brokerconfig.Dropped || n.Action == brokerconfig.Refused {
		value = n.From
	}
	output.Fprintf(w, "%-8s %s=%s%s\n", n.Action, n.Key, value, line)
	if n.Action == brokerconfig.Changed {
		output.Fprintf(w, "         previous value: %s\n", n.From)
	}
	if n.Why != "" {
		output.Fprintf(w, "         %s\n", n.Why)
	}
	if n.Allowable {
		output.Fprintf(w, "         -> --allow %s\n", n.Key)
	}
}

// write writes the new file with the permissions of the original, because the broker often runs as another user than this command. A file that can
// contain passwords from a JAAS file is never world-readable. An existing file is replaced atomically.
func (f *brokerConfigFlags) write(stdout, stderr io.Writer, from, text string) error {
	switch f.out {
	case "":
		return nil
	case "-":
		_, err := io.WriteString(stdout, text)
		return err
	}
	old, err := os.Stat(from)
	if err != nil {
		return err
	}
	switch existing, err := os.Stat(f.out); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case os.SameFile(old, existing):
		return exit.UsageError(fmt.Sprintf("--out must not be the input file %s: keep the original to be able to roll back", from))
	case !f.overwrite:
		return exit.UsageError(fmt.Sprintf("file %s already exists: use --overwrite to replace it", f.out))
	}
	if f.dryRun {
		output.Fprintf(stderr, "dry run: would write %s\n", f.out)
		return nil
	}
	mode := old.Mode().Perm()
	if f.Target == brokerconfig.Kvorum && f.jaasFile != "" && mode&0o007 != 0 {
		mode &^= 0o007
		output.Fprintf(stderr, "note: %s is not world-readable, because it can contain passwords from %s: check that the broker's user can read it\n", f.out,
			f.jaasFile)
	}
	temporary, err := os.CreateTemp(filepath.Dir(f.out), filepath.Base(f.out)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(temporary.Name())
	_, err = temporary.WriteString(text)
	if err = errors.Join(err, temporary.Chmod(mode), temporary.Sync(), temporary.Close()); err != nil {
		return err
	}
	return os.Rename(temporary.Name(), f.out)
}
