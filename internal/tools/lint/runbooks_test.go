package lint_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"kvorum/internal/tools/lint"
)

// TestEveryAlertHasARunbook checks the alerts of this repository. TestTree checks the health findings, and TestNoBrokenLinks follows the runbooks.
func TestEveryAlertHasARunbook(t *testing.T) {
	found, err := lint.Alerts(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range found {
		t.Error(v)
	}
}

func TestAlertsWithoutRunbooksAreReported(t *testing.T) {
	const rules = `
- alert: Missing
- alert: Complete
  annotations:
    manual: docs/operate/repair.md#stalled-disk
- alert: WholePage
  annotations:
    manual: docs/operate/repair.md
`
	found, err := lint.Alerts(fstest.MapFS{"deploy/monitoring/alerts.yml": {Data: []byte(rules)}})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, v := range found {
		got = append(got, strings.Fields(v.Text)[0])
	}
	if want := []string{"Missing", "WholePage"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want violations for %v", found, want)
	}
}
