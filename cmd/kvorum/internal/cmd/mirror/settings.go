package mirror

import (
	"regexp/syntax"
	"slices"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/cli"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/patterns"
	"kvorum/internal/bounded/regex"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/protocol/mirror"
)

// bandwidth is a rate that can also be unlimited, which is 0.
type bandwidth struct{ cli.ByteRate }

// Set implements pflag.Value.
func (b *bandwidth) Set(text string) error {
	if text == "unlimited" {
		b.ByteRate = 0
		return nil
	}
	return b.ByteRate.Set(text)
}

// settingsFlags are the flags that create and update share.
type settingsFlags struct {
	source           sourceFlags
	values           mirror.Settings
	bandwidth        bandwidth
	keepPlaceholders bool
	force, dryRun    bool
}

func (f *settingsFlags) add(cmd *cobra.Command, addressDefault, groups string) {
	f.source.add(cmd, addressDefault)
	flags := cmd.Flags()
	flags.StringVar(&f.values.Topics, "topics", "", "regular expression for the topics to mirror; it must match the whole name")
	flags.StringVar(&f.values.ExcludeTopics, "exclude-topics", "", "regular expression for topics to exclude")
	flags.StringVar(&f.values.Groups, "groups", groups, "regular expression for the groups whose offsets and configs are copied; '' copies none")
	flags.StringVar(&f.values.ExcludeGroups, "exclude-groups", "", "regular expression for groups to exclude")
	flags.StringVar(&f.values.FollowLogStart, "follow-log-start", "", "regular expression for topics whose records are deleted when the source deletes them")
	flags.BoolVar(&f.values.ACLs, "acls", false, "also copy the ACLs of the mirrored topics and groups")
	flags.Var(&f.bandwidth, "bandwidth", "limit on what all brokers together fetch per second, such as 50MB, or unlimited")
	flags.Int16VarP(&f.values.ReplicationFactor, "replicas", "r", 0, "replication factor of new mirror topics (default: default.replication.factor)")
	addKeepPlaceholders(cmd, &f.keepPlaceholders)
	cli.AddDryRun(cmd, &f.dryRun)
}

// apply returns s with the flags that the user has specified, except for the source.
func (f *settingsFlags) apply(cmd *cobra.Command, s mirror.Settings) (mirror.Settings, error) {
	for name, set := range map[string]func(){
		"topics":           func() { s.Topics = f.values.Topics },
		"exclude-topics":   func() { s.ExcludeTopics = f.values.ExcludeTopics },
		"groups":           func() { s.Groups = f.values.Groups },
		"exclude-groups":   func() { s.ExcludeGroups = f.values.ExcludeGroups },
		"follow-log-start": func() { s.FollowLogStart = f.values.FollowLogStart },
		"acls":             func() { s.ACLs = f.values.ACLs },
		"bandwidth":        func() { s.BytesPerSecond = int64(f.bandwidth.ByteRate) },
		"replicas":         func() { s.ReplicationFactor = f.values.ReplicationFactor },
	} {
		if cmd.Flags().Changed(name) {
			set()
		}
	}
	// The preflight shows what the patterns select, because only the brokers connect to the source.
	for _, name := range []string{"topics", "exclude-topics", "groups", "exclude-groups", "follow-log-start"} {
		patterns.Check(cmd, "--"+name, patterns.Regex, cmd.Flag(name).Value.String())
	}
	if err := mirrorstate.CheckSettings(s); err != nil {
		return s, exit.UsageError(err.Message)
	}
	for flag, pattern := range map[string]string{"topics": s.Topics, "exclude-topics": s.ExcludeTopics, "follow-log-start": s.FollowLogStart} {
		if parsed, err := regex.Remote.Parse(pattern); err == nil && cmd.Flags().Changed(flag) && hasComma(parsed) {
			return s, exit.UsageError("--" + flag + " is a regular expression, and no topic name has a comma: separate names with |, as in 'orders|payments'")
		}
	}
	return s, nil
}

// hasComma reports whether a pattern has a literal comma. The other commands accept a list under the same flag, so this mistake is likely.
func hasComma(pattern *syntax.Regexp) bool {
	return pattern.Op == syntax.OpLiteral && slices.Contains(pattern.Rune, ',') || slices.ContainsFunc(pattern.Sub, hasComma)
}
