// Package console implements kafka-console-producer and kafka-console-consumer for `kvorum compat`.
package console

import (
	"fmt"
	"maps"
	"strings"

	"github.com/spf13/cobra"

	"kvorum/cmd/kvorum/internal/compat/tool"
	"kvorum/cmd/kvorum/internal/configfile"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
)

// consoleTool holds what the console producer and consumer share: the client properties and the reader or formatter properties. Each option also has
// a deprecated name from before Kafka 4.2.
type consoleTool struct {
	tool.Base
	clientArgs, oldClientArgs []string
	oldClientFile             string
	lineArgs, oldLineArgs     []string
	lineFile                  string
	line                      map[string]string // the merged reader or formatter properties
}

// addProperties adds the property options to cmd. of is "producer" or "consumer", the prefix of the deprecated client options. part is "reader" or
// "formatter".
func (t *consoleTool) addProperties(cmd *cobra.Command, of, part, usage string) {
	f := cmd.Flags()
	f.StringArrayVar(&t.clientArgs, "command-property", nil, "client property, as KEY=VALUE")
	f.StringArrayVar(&t.oldClientArgs, of+"-property", nil, "deprecated alias of --command-property")
	f.StringVar(&t.oldClientFile, of+".config", "", "deprecated alias of --command-config")
	f.StringArrayVar(&t.lineArgs, part+"-property", nil, usage)
	f.StringArrayVar(&t.oldLineArgs, "property", nil, "deprecated alias of --"+part+"-property")
	f.StringVar(&t.lineFile, part+"-config", "", "properties file with the same properties as --"+part+"-property")
	cmd.MarkFlagsMutuallyExclusive("command-property", of+"-property")
	cmd.MarkFlagsMutuallyExclusive("command-config", of+".config")
	cmd.MarkFlagsMutuallyExclusive(part+"-property", "property")
}

// ignore accepts options that tune the Java client and have no effect here.
func (t *consoleTool) ignore(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		cmd.Flags().String(name, "", "ignored (Java client tuning option)")
	}
}

// loadProperties loads the client properties into t.properties and the reader or formatter properties into t.line. warn is the prefix of the warning for a
// deprecated option.
func (t *consoleTool) loadProperties(of, part, warn string) (err error) {
	for _, w := range []struct {
		used     bool
		old, now string
	}{
		{len(t.oldClientArgs) > 0, "--" + of + "-property", "--command-property"},
		{t.oldClientFile != "", "--" + of + ".config", "--command-config"},
		{len(t.oldLineArgs) > 0, "--property", "--" + part + "-property"},
	} {
		if w.used {
			output.Fprintf(t.Out, "%s %s is deprecated and will be removed in a future version. Use %s instead.\n", warn, w.old, w.now)
		}
	}
	args, err := withPropertyArgs(nil, append(t.clientArgs, t.oldClientArgs...))
	if err != nil {
		return err
	}
	if t.oldClientFile != "" {
		t.CommandConfig = t.oldClientFile
	}
	all, err := configfile.ResolvedProperties(t.CommandConfig, args)
	if err != nil {
		return err
	}
	t.Properties = all.Map()
	if t.lineFile != "" {
		found, err := configfile.ReadProperties(t.lineFile)
		if err != nil {
			return err
		}
		t.line = found.Map()
	}
	t.line, err = withPropertyArgs(t.line, append(t.lineArgs, t.oldLineArgs...))
	return err
}

// withPropertyArgs returns a copy of properties with the KEY=VALUE arguments added.
func withPropertyArgs(properties map[string]string, words []string) (map[string]string, error) {
	all := maps.Clone(properties)
	if all == nil {
		all = map[string]string{}
	}
	for _, word := range words {
		key, value, ok := strings.Cut(word, "=")
		if !ok {
			return nil, exit.UsageError(fmt.Sprintf("%q is not KEY=VALUE", word))
		}
		all[key] = value
	}
	return all, nil
}

// isTrue parses a boolean property as the Java tools do: any value other than "true" is false.
func isTrue(text string) bool { return strings.EqualFold(strings.TrimSpace(text), "true") }
