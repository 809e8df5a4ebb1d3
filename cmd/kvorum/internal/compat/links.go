package compat

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// ProgramArgs returns the arguments for the root command, given the arguments of the process. If the program has the name of an Apache Kafka tool,
// for example because kafka-topics.sh is a symbolic link to kvorum, the result runs that tool.
func ProgramArgs(argv []string) []string {
	if len(argv) == 0 {
		return nil
	}
	name := strings.TrimSuffix(strings.TrimSuffix(filepath.Base(argv[0]), ".exe"), ".sh")
	if !strings.HasPrefix(name, "kafka-") { // avoids building the tools on every start
		return argv[1:]
	}
	isTool := slices.ContainsFunc(Command().Commands(), func(tool *cobra.Command) bool { return tool.Name() == name })
	if !isTool && nativeReplacements[name] == "" {
		return argv[1:]
	}
	return slices.Concat([]string{"compat", name}, argv[1:])
}
