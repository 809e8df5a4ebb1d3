package guardrail

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvorum/admin"
	"kvorum/admin/guardrails"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/cmd/kvorum/internal/patterns"
	"kvorum/metadatalog/guardrail"
)

func setCommand(flags *connect.BrokerFlags) *cobra.Command {
	var edits ruleEdits
	var dryRun bool
	cmd := &cobra.Command{
		Use: "set GUARDRAIL", Short: "Create a guardrail, or change some of its fields", Args: cobra.ExactArgs(1),
		Long: "Create a guardrail, or change the fields that the flags specify. Its other fields are unchanged. To\n" +
			"clear a field, set it to 0, false or ''. A guardrail applies to all topics and principals unless\n" +
			"it selects some. A pattern is a glob: * matches any characters, and a dot is literal.\n\n" +
			"--allow-name also accepts {user} for the name of the principal, or a /regular expression/.\n\n" +
			"--allow-config takes KEY=MIN..MAX, where either bound may be omitted, or KEY=VALUE|VALUE. KEY= removes\n" +
			"the constraint. For retention, -1 means unlimited, which exceeds every other value.\n\n" +
			"Existing topics are never changed. --dry-run lists the topics that would violate the guardrail.",
		Example: "  kvorum guardrail set production --topics 'prod-*' --min-replication-factor 3 --dry-run\n" +
			"  kvorum guardrail set retention --mode warn --allow-config retention.ms=3600000..2592000000\n" +
			"  kvorum guardrail set retention --mode enforce\n" +
			"  kvorum guardrail set teams --except-principal User:ops --allow-name '{user}.*'",
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.ContainsFunc(edits, func(e ruleEdit) bool { return cmd.Flags().Changed(e.flag) }) {
				return exit.UsageError("specify a field to set, such as --min-replication-factor 3")
			}
			return flags.WithCluster(cmd, func(ctx context.Context, c *admin.Cluster) error { return set(ctx, cmd, c, args[0], edits, dryRun) })
		},
	}
	edits.add(cmd.Flags())
	cli.AddDryRun(cmd, &dryRun)
	output.AddResults(cmd)
	return cmd
}

// setDetails are the details of the result of `kvorum guardrail set`.
type setDetails struct {
	Rule    guardrail.Rule    `json:"guardrail"`
	Changes []FieldChange     `json:"changes"`
	Report  *guardrail.Report `json:"report"`
}

func set(ctx context.Context, cmd *cobra.Command, c *admin.Cluster, name string, edits ruleEdits, dryRun bool) error {
	current, err := guardrails.Describe(ctx, c, guardrail.Query{})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(current.Invalid, func(r guardrail.Invalid) bool { return r.Name == name }) {
		return fmt.Errorf("cannot change some fields of guardrail %s, because the cluster cannot decode the others: "+
			"replace it with `kvorum apply`, or delete it first", name)
	}
	var old *guardrail.Rule
	rule, did := guardrail.Rule{Name: name}, "created"
	if i := slices.IndexFunc(current.Rules, func(r guardrail.Rule) bool { return r.Name == name }); i >= 0 {
		old, rule, did = &current.Rules[i], current.Rules[i], "changed"
	}
	if rule, err = edits.apply(cmd.Flags(), rule); err != nil {
		return err
	}
	preview, err := guardrails.Describe(ctx, c, guardrail.Query{Candidate: &rule, Check: true})
	if err != nil {
		return err
	}
	ReportPatterns(cmd, rule, patterns.Topics(ctx, c, true), patterns.Principals(ctx, c), patterns.Selection)
	if err := guardrails.Set(ctx, c, rule, dryRun); err != nil {
		return err
	}
	changes := Changes(old, rule)
	if len(changes) == 0 {
		did = "unchanged"
	}
	if err := output.ReportResult(cmd, dryRun, "set", did, []string{name}); err != nil {
		return err
	}
	output.RecordDetails(cmd, setDetails{rule, changes, preview.Report})
	switch {
	case output.Structured(cmd):
	case dryRun:
		rows := [][]string{{"FIELD", "OLD", "NEW"}}
		for _, change := range changes {
			rows = append(rows, []string{change.Field, output.OrDash(change.Old), output.OrDash(change.New)})
		}
		table := output.Printer{Format: output.Table}
		return table.PrintTables(cmd, nil, rows, summaryRows(preview.Report), violationRows(preview.Report))
	default:
		WarnOfViolations(cmd, preview.Report)
	}
	return nil
}

// FieldChange is a field that differs between two versions of a guardrail. An empty value means that the field is not set.
type FieldChange struct {
	Field string `json:"field"`
	Old   string `json:"old"`
	New   string `json:"new"`
}

// Changes compares two versions of a guardrail. old is nil if the guardrail is new.
func Changes(old *guardrail.Rule, next guardrail.Rule) []FieldChange {
	changes := []FieldChange{}
	for _, f := range guardrail.Fields(next) {
		changes = append(changes, FieldChange{Field: f.Name, New: f.Value})
	}
	if old == nil {
		return changes
	}
	for _, f := range guardrail.Fields(*old) {
		if i := slices.IndexFunc(changes, func(c FieldChange) bool { return c.Field == f.Name }); i >= 0 {
			changes[i].Old = f.Value
		} else {
			changes = append(changes, FieldChange{Field: f.Name, Old: f.Value})
		}
	}
	return slices.DeleteFunc(changes, func(c FieldChange) bool { return c.Old == c.New })
}

// ruleEdit copies the value of one flag into a rule.
type ruleEdit struct {
	flag  string
	apply func(*guardrail.Rule) error
}

type ruleEdits []ruleEdit

// bind defines a flag with the zero value as its default, which sets one field of a rule.
func bind[T any](edits *ruleEdits, define func(*T, string, T, string), flag, usage string, field func(*guardrail.Rule) *T) {
	var value T
	define(&value, flag, value, usage)
	*edits = append(*edits, ruleEdit{flag, func(r *guardrail.Rule) error {
		*field(r) = value
		return nil
	}})
}

func (e *ruleEdits) add(f *pflag.FlagSet) {
	type rule = guardrail.Rule
	bind(e, f.StringVar, "description", "text for clients whose requests are rejected", func(r *rule) *string { return &r.Description })
	bind(e, f.StringVar, "mode", "enforce or warn (default for a new guardrail: enforce)", func(r *rule) *string { return (*string)(&r.Mode) })
	bind(e, f.StringSliceVar, "topics", "select only these comma-separated topic patterns", func(r *rule) *[]string { return &r.Topics })
	bind(e, f.StringSliceVar, "except-topics", "exempt these comma-separated topic patterns", func(r *rule) *[]string { return &r.ExceptTopics })
	// Distinguished names and regular expressions contain commas, so these flags are repeated instead.
	bind(e, f.StringArrayVar, "principal", "select only this principal pattern (repeatable)", func(r *rule) *[]string { return &r.Principals })
	bind(e, f.StringArrayVar, "except-principal", "exempt this principal pattern (repeatable)", func(r *rule) *[]string { return &r.ExceptPrincipals })
	bind(e, f.StringArrayVar, "allow-name", "allow new topics only with this name pattern (repeatable)", func(r *rule) *[]string { return &r.AllowedNames })
	bind(e, f.IntVar, "min-replication-factor", "minimum replication factor", func(r *rule) *int { return &r.MinReplicationFactor })
	bind(e, f.IntVar, "min-insync-replicas", "minimum effective min.insync.replicas", func(r *rule) *int { return &r.MinInsyncReplicas })
	bind(e, f.IntVar, "max-partitions", "maximum partition count of a topic", func(r *rule) *int { return &r.MaxPartitions })
	bind(e, f.IntVar, "max-partitions-per-principal", "maximum total partition count of the selected topics that one principal owns",
		func(r *rule) *int { return &r.MaxPartitionsPerPrincipal })
	bind(e, f.BoolVar, "protect-deletion", "reject the deletion of the selected topics", func(r *rule) *bool { return &r.ProtectDeletion })
	configs := f.StringArray("allow-config", nil, "allowed range or values of a topic config (repeatable)")
	*e = append(*e, ruleEdit{"allow-config", func(r *rule) error { return editConfigs(r, *configs) }})
}

// apply returns the normalized rule that results from the flags which the user has specified.
func (e ruleEdits) apply(flags *pflag.FlagSet, r guardrail.Rule) (guardrail.Rule, error) {
	for _, edit := range e {
		if !flags.Changed(edit.flag) {
			continue
		}
		if err := edit.apply(&r); err != nil {
			return r, err
		}
	}
	for _, list := range []*[]string{&r.Principals, &r.ExceptPrincipals, &r.AllowedNames} {
		if slices.Equal(*list, []string{""}) {
			*list = nil
		}
	}
	r, err := guardrail.Normalize(r)
	if err != nil {
		return r, exit.UsageError(err.Error())
	}
	return r, nil
}

func editConfigs(r *guardrail.Rule, specs []string) error {
	configs, seen := map[string]guardrail.Allowed{}, map[string]bool{}
	maps.Copy(configs, r.Configs)
	for _, spec := range specs {
		key, text, ok := strings.Cut(spec, "=")
		switch low, high, ranged := strings.Cut(text, ".."); {
		case !ok:
			return exit.UsageError(fmt.Sprintf("invalid --allow-config %q: use KEY=MIN..MAX, KEY=VALUE|VALUE, or KEY= to remove the constraint", spec))
		case seen[key]:
			return exit.UsageError(fmt.Sprintf("--allow-config %s is specified more than once: separate the allowed values with |", key))
		case text == "":
			delete(configs, key)
		case ranged:
			configs[key] = guardrail.Allowed{Min: json.Number(low), Max: json.Number(high)}
		default:
			configs[key] = guardrail.Allowed{Values: strings.Split(text, "|")}
		}
		seen[key] = true
	}
	r.Configs = configs
	return nil
}
