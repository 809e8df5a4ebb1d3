// Package completion adds shell completion to the finished command tree.
package completion

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kvorum/admin"
	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/cmd/group"
	"kvorum/cmd/kvorum/internal/cmd/quota"
	"kvorum/cmd/kvorum/internal/cmd/user"
	"kvorum/cmd/kvorum/internal/connect"
	"kvorum/internal/printable"
)

// Shell completion fetches its candidates from the cluster that the command would connect to. The placeholders in a command's usage line and the
// names of its flags select the kind of candidate, so a new command gets completion without extra code.

// completionTimeout limits how long the user waits after pressing Tab. A reachable cluster responds within milliseconds, and an unreachable cluster
// would return no candidates anyway.
const completionTimeout = 400 * time.Millisecond

// activeHelpMarker starts a line that the completion scripts display as a message from kvorum.
const activeHelpMarker = "_activeHelp_"

// candidates returns the completion candidates for an argument or flag value.
type candidates func(ctx context.Context, cmd *cobra.Command) ([]string, error)

// argCompletions maps an argument placeholder to its candidates.
var argCompletions = map[string]candidates{
	"TOPIC": topicNames, "GROUP": groupNames, "TRANSACTIONAL-ID": transactionalIDs, "NAME": profileNames, "KEY=VALUE": brokerKeys("="), "KEY": brokerKeys(""),
	"TOPIC-PARTITION=BROKER,BROKER,...": partitionNames,
	"RESOURCE":                          resourceNames, "PRINCIPAL": aclCheckArgs, "USER": userNames, "TOKEN": tokenIDs,
	"CLIENT": clientIDs, "SUBSCRIPTION": subscriptionNames, "GUARDRAIL": guardrailNames, "MIRROR": mirrorNames,
	"LIMIT=VALUE": fixedNames(quota.LimitNames("=")...), "LIMIT": fixedNames(quota.LimitNames("")...),
}

// flagCompletions maps a flag name to the candidates for its value.
var flagCompletions = map[string]candidates{
	"partition": givenPartitions, "partitions": givenPartitions,
	"topic": topicNames, "topics": topicNames, "group": groupNames, "to-group": groupNames, "profile": profileNames, "source-profile": profileNames,
	"broker": brokerIDs, "of": brokerIDs, "onto": brokerIDs, "without": brokerIDs,
	"client": clientIDs, "software": clientSoftware,
	"topic-config": topicKeys("="), "set": topicKeys("="), "delete": topicKeys(""),
	"user": userNames, "allow": principalNames, "deny": principalNames, "principal": principalNames, "owner": principalNames, "renewer": principalNames,
	"operation": operationNames, "mechanism": fixedNames(user.Mechanisms...), "default": fixedNames("user", "client", "ip"),
	"states": fixedNames(group.States...), "compression": fixedNames("none", "gzip", "snappy", "lz4", "zstd"), "acks": fixedNames("all", "leader", "none"),
}

// Register registers argument and flag completion for cmd and all its subcommands.
func Register(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		Register(sub)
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
			return list.matching(cmd, "", partial, given)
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
		cli.Must(cmd.RegisterFlagCompletionFunc(f.Name, func(cmd *cobra.Command, _ []string, partial string) ([]cobra.Completion, cobra.ShellCompDirective) {
			before, last, ok := cli.CutLast(partial, ",")
			if !isList || !ok {
				return list.matching(cmd, "", partial, nil)
			}
			return list.matching(cmd, before+",", last, strings.Split(before, ","))
		}))
	}
	cmd.LocalNonPersistentFlags().VisitAll(add)
	cmd.PersistentFlags().VisitAll(add)
}

// matching returns the candidates that start with partial and are not in given, each prefixed with before. It ignores errors, because a shell cannot
// display them.
func (n candidates) matching(cmd *cobra.Command, before, partial string, given []string) ([]cobra.Completion, cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	all, _ := n(ctx, cmd)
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
	a, err := connect.CompletionAccess(cmd)
	if err != nil {
		return nil, err
	}
	a.Timeout = completionTimeout
	c, err := admin.Connect(ctx, a)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return list(c)
}
