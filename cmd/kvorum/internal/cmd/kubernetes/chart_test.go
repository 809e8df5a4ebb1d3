package kubernetes

import (
	"os"
	"strings"
	"testing"

	"kvorum/cmd/kvorum/internal/cmd/version"
	"kvorum/internal/testkit/testrepo"
)

// The chart's default image tag is its appVersion, and the chart passes flags that only the matching binary is known to have.
func TestChartHasTheVersionOfTheBinary(t *testing.T) {
	chart, err := os.ReadFile(testrepo.Path("deploy/helm/kvorum/Chart.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	for _, field := range []string{"version", "appVersion"} {
		if want := field + ": " + version.Number; !strings.Contains(string(chart), "\n"+want+"\n") {
			t.Errorf("deploy/helm/kvorum/Chart.yaml must contain %q", want)
		}
	}
}
