package migrate

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"

	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/cmd/kvorum/internal/output"
	"kvorum/migration"
	"kvorum/migration/kraft"
)

const allowSettingsUsage = "comma-separated names of config checks to ignore, such as setting:num.partitions"

// maxPlanBytes limits the work done if --plan names the wrong file.
const maxPlanBytes = 16 << 20

// readKRaftPlan reads the output of `kvorum migrate kraft plan -o json`.
func readKRaftPlan(path string) (*kraft.Plan, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var plan kraft.Plan
	if err := json.NewDecoder(io.LimitReader(file, maxPlanBytes)).Decode(&plan); err != nil {
		return nil, fmt.Errorf("%s is not the output of `kvorum migrate kraft plan -o json`: %w", path, err)
	}
	return &plan, nil
}

// printSettings prints the result of comparing the controllers' configs. findings is nil if they were not compared, which needs the named input.
func printSettings(w io.Writer, findings []migration.Finding, needs string) {
	output.Fprintln(w)
	switch {
	case findings == nil:
		output.Fprintf(w, "the controllers' configs were not compared, which requires %s\n", needs)
	case len(findings) == 0:
		output.Fprintln(w, "the controllers' configs match")
	default:
		printFindings(w, findings)
	}
}

// settingsError returns the exit status for the config differences that the operator has not accepted.
func settingsError(findings []migration.Finding, allow []string) error {
	if stops := migration.BlockingFindings(findings, false, allow); len(stops) > 0 {
		return exit.UnhealthyError("the controllers' configs differ or could not be compared: " + strings.Join(checkNames(stops), ", "))
	}
	return nil
}
