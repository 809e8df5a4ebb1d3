//go:build processes

package upgrade

import (
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
)

// TestBrokersReportRecordedLossesWhileTheControllersCannot records a loss, and then returns the controllers to the last release.
func TestBrokersReportRecordedLossesWhileTheControllersCannot(t *testing.T) {
	before, _ := previous(t)
	ctx, after := t.Context(), cluster.Binary(t)
	d := cluster.FormatSixProcesses(ctx, t, after)
	d.Start(ctx)
	d.Must(ctx, "kvorum topic create single --partitions 1 --replication-factor 1 && echo record | kvorum topic produce single")
	for _, n := range d.Brokers {
		n.Stop(t)
		d.On(n).Must(ctx, "rm -rf data/single-0")
		cluster.StartReady(ctx, t, n)
	}
	d.Await(ctx, "kvorum cluster losses list", "unaccepted-tail")
	d.Must(ctx, "kvorum cluster losses accept single --yes")
	runControllers := func(binary string) {
		for _, n := range d.Controllers {
			n.Stop(t)
			n.Binary = binary
			cluster.StartReady(ctx, t, n)
		}
	}
	runControllers(before)
	d.Await(ctx, "kvorum cluster health || true", "records at the end of a log are lost (single-0")
	d.Await(ctx, "kvorum cluster losses list", "lost-tail")
	if out, err := d.Run(ctx, "kvorum cluster losses clear single --yes"); err == nil || strings.Contains(out, "cleared") {
		t.Errorf("clearing has ended with %v:\n%s", err, out)
	}
	runControllers(after)
	d.Await(ctx, "kvorum cluster losses clear single --yes", "cleared")
	d.AwaitHealthy(ctx)
}
