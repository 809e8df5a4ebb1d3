package main

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvorum/admin"
	"kvorum/config"
	"kvorum/internal/printable"
)

// Shell completion fetches its candidates from the cluster that the command would connect to. The placeholders in a command's usage line and the
// names of its flags select the kind of candidate, so a new command gets completion without extra code.

// completionTimeout limits how long the user waits after pressing Tab. A reachable cluster responds within milliseconds, and an unreachable cluster
// would return no candidates anyway.
const completionTimeout = 400 * time.Millisecond

// activeHelpMarker starts a line that the completion scripts display as a message from kvorum.
const activeHelpMarker = "_activeHelp_"

// names returns the completion candidates for an argument or flag value.
type names func(ctx context.Context, cmd *cobra.Command) ([]string, error)

// argCompletions maps an argument placeholder to its candidates.
var argCompletions = map[string]names{
	"TOPIC": topicNames, "GROUP": groupNames, "TRANSACTIONAL-ID": transactionalIDs, "NAME": profileNames, "KEY=VALUE": brokerKeys("="), "KEY": brokerKeys(""),
	"TOPIC-PARTITION=BROKER,BROKER,...": partitionNames,
	"RESOURCE":                          resourceNames, "PRINCIPAL": aclCheckArgs, "USER": userNames, "TOKEN": tokenIDs,
	"LIMIT=VALUE": fixedNames(limitNames("=")...), "LIMIT": fixedNames(limitNames("")...),
}

// flagCompletions maps a flag name to the candidates for its value.
var flagCompletions = map[string]names{
	"partition": givenPartitions, "partitions": givenPartitions,
	"topic": topicNames, "topics": topicNames, "group": groupNames, "to-group": groupNames, "profile": profileNames,
	"broker": brokerIDs, "of": brokerIDs, "onto": brokerIDs, "without": brokerIDs,
	"topic-config": topicKeys("="), "set": topicKeys("="), "delete": topicKeys(""),
	"user": userNames, "allow": principalNames, "deny": principalNames, "principal": principalNames, "owner": principalNames, "renewer": principalNames,
	"operation": operationNames, "mechanism": fixedNames(scramNames...), "default": fixedNames("user", "client", "ip"),
	"states": fixedNames(groupStates...), "compression": fixedNames("none", "gzip", "snappy", "lz4", "zstd"), "acks": fixedNames("all", "leader", "none"),
}

// addCompletion registers argument and flag completion for cmd and all its subcommands.
func addCompletion(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		addCompletion(sub)
	}
	_, wanted, _ := strings.Cut(cmd.Use, " ")
	first, _, _ := strings.Cut(wanted, " ")
	first = strings.TrimPrefix(strings.TrimSuffix(strings.TrimSuffix(first, "..."), "]"), "[")
	switch list := argCompletions[first]; {
	case list == nil:
	case cmd.Name() == "create" && first != "RESOURCE": // the name of a new object cannot be completed
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	default:
		many := strings.Contains(wanted, "...")
		cmd.ValidArgsFunction = func(cmd *cobra.Command, given []string, partial string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(given) > 0 && !many {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return list.begin(cmd, "", partial, given)
		}
	}
	add := func(f *pflag.Flag) {
		list := flagCompletions[f.Name]
		if _, exists := cmd.GetFlagCompletionFunc(f.Name); list == nil || exists || f.Value.Type() == "bool" {
			return
		}
		isList := strings.HasSuffix(f.Value.Type(), "Slice")
		if f.Name == "partitions" && strings.HasPrefix(f.Value.Type(), "int") && !isList {
			list = fixedNames() // a partition count, not a list of partitions
		}
		must(cmd.RegisterFlagCompletionFunc(f.Name, func(cmd *cobra.Command, _ []string, partial string) ([]cobra.Completion, cobra.ShellCompDirective) {
			before, last, ok := cutLast(partial, ",")
			if !isList || !ok {
				return list.begin(cmd, "", partial, nil)
			}
			return list.begin(cmd, before+",", last, strings.Split(before, ","))
		}))
	}
	cmd.LocalNonPersistentFlags().VisitAll(add)
	cmd.PersistentFlags().VisitAll(add)
}

// begin returns the candidates that start with begun and are not in given, each prefixed with before. On any error it returns no candidates, because
// a shell cannot display the error.
func (n names) begin(cmd *cobra.Command, before, partial string, given []string) ([]cobra.Completion, cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	all, err := n(ctx, cmd)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	how := cobra.ShellCompDirectiveNoFileComp
	var found []cobra.Completion
	for _, name := range all {
		if !strings.HasPrefix(name, partial) || slices.Contains(given, name) {
			continue
		}
		if printable.Escape(name) != name || strings.HasPrefix(name, activeHelpMarker) {
			continue // The completion protocol has no escaping, and an escaped name would refer to another object.
		}
		if strings.HasSuffix(name, "=") {
			how |= cobra.ShellCompDirectiveNoSpace
		}
		found = append(found, before+name)
	}
	return found, how
}

// queryCluster connects to the cluster that the flags of cmd select, and calls list. ctx limits the total time.
func queryCluster(ctx context.Context, cmd *cobra.Command, list func(*admin.Cluster) ([]string, error)) ([]string, error) {
	a, err := completionAccess(cmd)
	if err != nil {
		return nil, err
	}
	c, err := admin.Connect(ctx, a)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return list(c)
}

// completionAccess returns the connection settings that the command would use, with the same security. It returns an error instead of prompting for a
// password, because the user cannot see a prompt during completion.
func completionAccess(cmd *cobra.Command) (admin.Access, error) {
	var f brokerFlags
	f.profile, _ = cmd.Flags().GetString("profile")
	f.options, _ = cmd.Flags().GetStringArray("option")
	f.commandConfig, _ = cmd.Flags().GetString("command-config")
	for _, name := range []string{"brokers", "bootstrap-server"} { // the compat tools use the second name
		if given, err := cmd.Flags().GetString(name); err == nil && given != "" {
			f.brokers = given
		}
	}
	settled, err := f.resolve(cmd)
	if err == nil && settled.security["user"] != "" && settled.security["pass"] == "" {
		err = errors.New("cannot prompt for a password during completion")
	}
	if err != nil {
		return admin.Access{}, err
	}
	a, err := f.access(cmd)
	a.Timeout = completionTimeout
	return a, err
}

func topicNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		topics, err := listTopics(ctx, c)
		found := make([]string, len(topics))
		for i, t := range topics {
			found[i] = t.Name
		}
		return found, err
	})
}

func listTopics(ctx context.Context, c *admin.Cluster) ([]admin.Topic, error) {
	t := c.Topics()
	defer t.Close()
	return t.List(ctx, false)
}

func partitionNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		topics, err := listTopics(ctx, c)
		var found []string
		for _, t := range topics {
			for _, p := range t.Partitions {
				found = append(found, partitionName(t.Name, p.ID)+"=")
			}
		}
		return found, err
	})
}

// givenPartitions returns the partition numbers of the topics on the command line.
func givenPartitions(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	given := slices.Clone(cmd.Flags().Args())
	if topic, err := cmd.Flags().GetString("topic"); err == nil { // used by the compat tools
		given = append(given, topic)
	}
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		topics, err := listTopics(ctx, c)
		maxPartitions := 0
		for _, t := range topics {
			if slices.Contains(given, t.Name) {
				maxPartitions = max(maxPartitions, len(t.Partitions))
			}
		}
		found := make([]string, maxPartitions)
		for i := range found {
			found[i] = strconv.Itoa(i)
		}
		return found, err
	})
}

func groupNames(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		groups, err := c.ListGroups(ctx)
		found := make([]string, len(groups))
		for i, g := range groups {
			found[i] = g.Name
		}
		return found, err
	})
}

func transactionalIDs(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		listed, err := c.ListTransactions(ctx)
		found := make([]string, len(listed))
		for i, t := range listed {
			found[i] = t.ID
		}
		return found, err
	})
}

func brokerIDs(ctx context.Context, cmd *cobra.Command) ([]string, error) {
	return queryCluster(ctx, cmd, func(c *admin.Cluster) ([]string, error) {
		brokers, err := c.Brokers(ctx)
		found := make([]string, len(brokers))
		for i, b := range brokers {
			found[i] = strconv.Itoa(int(b.ID))
		}
		return found, err
	})
}

func profileNames(context.Context, *cobra.Command) ([]string, error) {
	all, err := readProfiles()
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(all.Profiles)), nil
}

func topicKeys(after string) names { return configKeys(config.ScopeTopic, after) }

func brokerKeys(after string) names {
	return configKeys(config.ScopeBroker|config.ScopeCluster, after)
}

func configKeys(scope config.Scope, after string) names {
	var found []string
	for _, k := range config.Keys(scope) {
		found = append(found, k.Name+after)
	}
	slices.Sort(found)
	return fixedNames(found...)
}

func fixedNames(all ...string) names {
	return func(context.Context, *cobra.Command) ([]string, error) { return all, nil }
}
