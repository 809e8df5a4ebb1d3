// Package configs implements kafka-configs for `kvorum compat`.
package configs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/kafkatools"
	"kvorum/cmd/kvorum/internal/compat/java"
	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// configsTool implements kafka-configs.sh (ConfigCommand). quotas.go handles users, clients and IP addresses.
type configsTool struct {
	tool.Base
	alter, describe, entityDefault, all bool
	entityType, entityName              string
	add, addFile                        string
	remove                              []string
	named                               []configEntity // in command-line order
}

// configEntity is an entity specified on the command line. The name "" selects the default entity of the type, and a nil name selects every entity of
// the type.
type configEntity struct {
	kind string
	name *string
}

// Command returns the `kvorum compat kafka-configs` command.
func Command() *cobra.Command {
	var t configsTool
	cmd := t.Command("kafka-configs", "Manage topic, broker and group configs, quotas and SCRAM credentials (kafka-configs.sh)",
		"kvorum topic alter-config` or `kvorum cluster config",
		"  kvorum compat kafka-configs --bootstrap-server 127.0.0.1:9092 --describe --entity-type topics --entity-name orders\n"+
			"  kvorum compat kafka-configs --bootstrap-server 127.0.0.1:9092 --alter --entity-type brokers --entity-default "+
			"--add-config log.cleaner.threads=2", t.run)
	tool.Actions(cmd,
		tool.Action{Selected: &t.alter, Name: "alter", Help: "change configs"},
		tool.Action{Selected: &t.describe, Name: "describe", Help: "show dynamic configs"},
	)
	f := cmd.Flags()
	f.BoolVar(&t.all, "all", false, "show all configs, including defaults")
	t.addEntities(cmd)
	f.StringVar(&t.add, "add-config", "", "configs to set, as KEY=VALUE,KEY=[VALUE,VALUE]")
	f.StringVar(&t.addFile, "add-config-file", "", "properties file with the configs to set")
	f.StringSliceVar(&t.remove, "delete-config", nil, "comma-separated configs to delete")
	cmd.MarkFlagsMutuallyExclusive("add-config", "add-config-file")
	return cmd
}

// entityTypes maps each shorthand option, such as --topic, to its entity type.
var entityTypes = map[string]string{"topic": "topics", "broker": "brokers", "user": "users", "client": "clients", "ip": "ips",
	"group": "groups", "client-metrics": "client-metrics"}

// addEntities adds the entity options to cmd. The nth --entity-name or --entity-default pairs with the nth --entity-type, in whichever order they
// appear.
func (t *configsTool) addEntities(cmd *cobra.Command) {
	f := cmd.Flags()
	var names int
	name := func(text string) error {
		if names == len(t.named) {
			t.named = append(t.named, configEntity{})
		}
		t.named[names].name = &text
		names++
		return nil
	}
	f.Func("entity-type", "topics, brokers, users, clients, ips, groups or client-metrics", func(kind string) error {
		for i := range t.named {
			if t.named[i].kind == "" {
				t.named[i].kind = kind
				return nil
			}
		}
		t.named = append(t.named, configEntity{kind: kind})
		return nil
	})
	f.Func("entity-name", "entity name, such as a topic name, broker ID or user name", name)
	f.BoolFunc("entity-default", "select the default entity of the type", func(string) error { return name("") })
	for option, kind := range entityTypes {
		f.Func(option, "shorthand for --entity-type "+kind+" --entity-name NAME", func(text string) error {
			t.named = append(t.named, configEntity{kind, &text})
			return nil
		})
	}
	for _, option := range []string{"broker", "user", "client", "ip"} {
		f.BoolFunc(option+"-defaults", "shorthand for --entity-type "+entityTypes[option]+" --entity-default", func(string) error {
			t.named = append(t.named, configEntity{entityTypes[option], new(string)})
			return nil
		})
	}
}

// resolve validates the entities and selects the first one. Only quotas can have two entities.
func (t *configsTool) resolve() error {
	if len(t.named) == 0 {
		return exit.UsageError("At least one entity type must be specified")
	}
	for _, e := range t.named {
		if !slices.Contains(slices.Collect(maps.Values(entityTypes)), e.kind) {
			return exit.UsageError(fmt.Sprintf("Invalid entity type %s, the entity type must be one of %s",
				e.kind, strings.Join(slices.Sorted(maps.Values(entityTypes)), ", ")))
		}
	}
	kinds := t.named[0].kind
	if len(t.named) == 2 {
		kinds += "," + t.named[1].kind
	}
	if len(t.named) > 2 || len(t.named) == 2 && kinds != "users,clients" && kinds != "clients,users" {
		return exit.UsageError("Only 'users' and 'clients' entity types may be specified together")
	}
	t.entityType = t.named[0].kind
	if name := t.named[0].name; name != nil {
		t.entityName, t.entityDefault = *name, *name == ""
	}
	return nil
}

func (t *configsTool) run(ctx context.Context, cmd *cobra.Command) error {
	if err := t.resolve(); err != nil {
		return err
	}
	switch t.entityType {
	case "users", "clients", "ips":
		return t.runQuotas(ctx, cmd.ErrOrStderr())
	case "topics", "groups", "client-metrics":
		if t.entityDefault {
			return exit.UsageError(t.entityType + " have no default: use brokers")
		}
	}
	if t.alter {
		return t.runAlter(ctx, cmd.ErrOrStderr())
	}
	names, err := t.entities(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := t.runDescribe(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// entities returns the names of the entities to describe. The name "" is the cluster-wide broker default.
func (t *configsTool) entities(ctx context.Context) ([]string, error) {
	if t.entityName != "" || t.entityDefault {
		return []string{t.entityName}, nil
	}
	switch t.entityType {
	case "topics":
		topics, err := t.Admin.ListTopicsWithInternal(ctx)
		return topics.Names(), err
	case "groups", "client-metrics":
		return nil, exit.UsageError("--entity-name is missing")
	}
	brokers, err := t.Admin.ListBrokers(ctx)
	var names []string
	for _, id := range brokers.NodeIDs() {
		names = append(names, strconv.Itoa(int(id)))
	}
	return append(names, ""), err
}

func (t *configsTool) runDescribe(ctx context.Context, name string) error {
	var configs kadm.ResourceConfigs
	var own kmsg.ConfigSource
	if resource, ok := otherResources[t.entityType]; ok {
		var err error
		if configs, err = t.describeOther(ctx, resource, name); err != nil {
			return err
		}
		own = resource.own
	} else if t.entityType == "topics" {
		if found, err := t.Admin.ListTopicsWithInternal(ctx, name); err == nil && !found.Has(name) {
			output.Fprintf(t.Out, "The topic '%s' doesn't exist and doesn't have dynamic config.\n", name)
			return nil
		}
		var err error
		if configs, err = t.Admin.DescribeTopicConfigs(ctx, name); err != nil {
			return err
		}
		own = kmsg.ConfigSourceDynamicTopicConfig
	} else {
		ids, err := tool.ParseBroker(name)
		if err != nil {
			return err
		}
		live, err := t.Admin.ListBrokers(ctx)
		if err != nil {
			return err
		}
		if name != "" && !slices.Contains(live.NodeIDs(), ids[0]) {
			output.Fprintf(t.Out, "The broker '%s' doesn't exist and doesn't have dynamic config.\n", name)
			return nil
		}
		if configs, err = t.Admin.DescribeBrokerConfigs(ctx, ids...); err != nil {
			return err
		}
		own = kmsg.ConfigSourceDynamicBrokerConfig
		if name == "" {
			own = kmsg.ConfigSourceDynamicDefaultBrokerConfig
		}
	}
	t.print(name, configs, own)
	return nil
}

func (t *configsTool) print(name string, configs kadm.ResourceConfigs, own kmsg.ConfigSource) {
	kind := map[bool]string{false: "Dynamic", true: "All"}[t.all]
	single := strings.TrimSuffix(t.entityType, "s")
	if name == "" {
		output.Fprintln(t.Out, "Default configs for brokers in the cluster are:")
	} else {
		output.Fprintf(t.Out, "%s configs for %s %s are:\n", kind, single, name)
	}
	for _, resource := range configs {
		slices.SortFunc(resource.Configs, func(a, b kadm.Config) int { return strings.Compare(a.Key, b.Key) })
		for _, c := range resource.Configs {
			if !t.all && c.Source != own {
				continue
			}
			synonyms := make([]string, len(c.Synonyms))
			for i, s := range c.Synonyms {
				synonyms[i] = fmt.Sprintf("%s:%s=%s", sourceName(s.Source), s.Key, nullable(s.Value))
			}
			output.Fprintf(t.Out, "  %s=%s sensitive=%v synonyms={%s}\n", c.Key, nullable(c.Value), c.Sensitive, strings.Join(synonyms, ", "))
		}
	}
}

// sourceName returns the Java name of a config source.
func sourceName(source kmsg.ConfigSource) string {
	if source == kmsg.ConfigSourceGroupConfig || source == kmsg.ConfigSourceClientMetricsConfig {
		return "DYNAMIC_" + source.String()
	}
	return source.String()
}

func nullable(text *string) string {
	if text == nil {
		return "null"
	}
	return *text
}

func (t *configsTool) runAlter(ctx context.Context, stderr io.Writer) error {
	changes, err := t.changes()
	if err != nil {
		return err
	}
	kind, name := otherResources[t.entityType].kind, t.entityName
	switch t.entityType {
	case "topics":
		kind = kmsg.ConfigResourceTypeTopic
	case "brokers":
		ids, err := tool.ParseBroker(name)
		if err != nil {
			return err
		}
		kind, name = kmsg.ConfigResourceTypeBroker, java.JoinIDs(ids)
	}
	set, remove := map[string]string{}, []string{}
	for _, c := range changes {
		if c.Op == kadm.DeleteConfig {
			remove = append(remove, c.Name)
		} else {
			set[c.Name] = *c.Value
		}
	}
	if err := t.Cluster.AlterConfigs(ctx, kind, name, set, remove, false); errors.As(err, new(*kerr.Error)) {
		return configsFailed(stderr, err, kafkatools.BrokerMessage(err))
	} else if err != nil {
		return err
	}
	if t.entityType == "brokers" && t.entityName == "" {
		output.Fprintln(t.Out, "Completed updating default config for brokers in the cluster.")
	} else {
		output.Fprintf(t.Out, "Completed updating config for %s %s.\n", strings.TrimSuffix(t.entityType, "s"), t.entityName)
	}
	return nil
}

// configsFailed prints a rejected change in the format of kafka-configs.sh.
func configsFailed(stderr io.Writer, err error, message string) error {
	text := java.Exception(err, &message)
	output.Fprintf(stderr, "Error while executing config command\njava.util.concurrent.ExecutionException: %s\nCaused by: %s\n", text, text)
	return exit.SilentError{}
}

func (t *configsTool) changes() ([]kadm.AlterConfig, error) {
	if t.entityName == "" && !t.entityDefault {
		return nil, exit.UsageError("--entity-name is missing")
	}
	if t.addFile != "" {
		return t.changesOfFile()
	}
	var changes []kadm.AlterConfig
	for _, item := range outsideBrackets(t.add) {
		key, value, ok := strings.Cut(item, "=")
		if !ok {
			return nil, exit.UsageError(fmt.Sprintf("--add-config: %q is not KEY=VALUE", item))
		}
		value = strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(value), "["), "]")
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: strings.TrimSpace(key), Value: &value})
	}
	changes = append(changes, t.removals()...)
	if len(changes) == 0 {
		return nil, exit.UsageError("At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter")
	}
	return changes, nil
}

func (t *configsTool) removals() []kadm.AlterConfig {
	var changes []kadm.AlterConfig
	for _, key := range t.remove {
		changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: strings.TrimSpace(key)})
	}
	return changes
}

func (t *configsTool) changesOfFile() ([]kadm.AlterConfig, error) {
	found, err := configfile.ReadProperties(t.addFile)
	if err != nil {
		return nil, err
	}
	var changes []kadm.AlterConfig
	for _, p := range found {
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: p.Name, Value: &p.Value})
	}
	return append(changes, t.removals()...), nil
}

// outsideBrackets splits text at commas that are not inside square brackets.
func outsideBrackets(text string) []string {
	depth := 0
	return strings.FieldsFunc(text, func(r rune) bool {
		switch r {
		case '[':
			depth++
		case ']':
			depth--
		}
		return r == ',' && depth == 0
	})
}
