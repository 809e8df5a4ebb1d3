package mirror

import (
	"fmt"
	"io"
	"strings"

	"kvorum/admin/mirrors"
	"kvorum/cmd/kvorum/internal/output"
)

// maxReasons limits the distinct errors that are printed for one remedy. JSON output has all of them.
const maxReasons = 10

// printProblems prints each remedy once, after the errors that it applies to. An outage of the source gives all topics the same error and remedy.
func printProblems(to io.Writer, problems []mirrors.Problem) {
	var remedies []string
	reasons, partitions := map[string][]string{}, map[[2]string][]string{}
	for _, p := range problems {
		reason := strings.TrimSuffix(fmt.Sprintf("%s: %s", p.State, p.Error), ": ")
		key := [2]string{p.Remedy, reason}
		if reasons[p.Remedy] == nil {
			remedies = append(remedies, p.Remedy)
		}
		if partitions[key] == nil {
			reasons[p.Remedy] = append(reasons[p.Remedy], reason)
		}
		for _, id := range p.Partitions {
			partitions[key] = append(partitions[key], output.PartitionName(p.Topic, id))
		}
	}
	for _, remedy := range remedies {
		output.Fprintln(to)
		all := reasons[remedy]
		for _, reason := range all[:min(len(all), maxReasons)] {
			output.Fprintf(to, "%s: %s\n", output.AbbreviateList(partitions[[2]string{remedy, reason}]), reason)
		}
		if omitted := len(all) - maxReasons; omitted > 0 {
			output.Fprintf(to, "and %d more, which -o json lists\n", omitted)
		}
		output.Fprintf(to, "  Remedy: %s.\n", remedy)
	}
}
