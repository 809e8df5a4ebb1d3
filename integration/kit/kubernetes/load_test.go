//go:build processes

package kubernetes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/integration/kit/cluster"
)

// failures records the failures that a load reports, instead of failing the test.
type failures struct {
	testing.TB
	text string
}

func (f *failures) Errorf(format string, args ...any) { f.text += fmt.Sprintf(format, args...) + "\n" }

func (f *failures) expect(want string) {
	f.Helper()
	if !strings.Contains(f.text, want) {
		f.Fatalf("the load reported %q, want %q", f.text, want)
	}
	f.text = ""
}

func startLocalLoad(t *testing.T) (*kvorumtest.Cluster, *Load, *failures) {
	t.Parallel()
	c, reported := kvorumtest.StartCluster(t, 1, kvorumtest.Topics(kvorumtest.Topic{Name: LoadTopic, Partitions: LoadPartitions})), &failures{TB: t}
	return c, StartLoad(reported, kgo.SeedBrokers(c.Bootstrap), kgo.MetadataMinAge(10*time.Millisecond)), reported
}

func TestLoadSeesRetriedErrors(t *testing.T) {
	c, load, reported := startLocalLoad(t)
	inject := func(f kvorumtest.Fault) func() {
		f.Requests, f.Times = []kmsg.Key{kmsg.Produce}, 1
		return func() {
			injected := c.Inject(f)
			cluster.WaitUntil(t, "a write meets the fault", func() bool { return injected.Count() > 0 })
		}
	}
	if s := load.StaysWritable("a delay", inject(kvorumtest.Fault{Delay: 300 * time.Millisecond})); s.LongestStall < 300*time.Millisecond || reported.text != "" {
		t.Errorf("a delay of 300ms gave the result %q and the failures %q", s, reported.text)
	}
	for _, code := range []*kerr.Error{kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend} {
		if s := load.StaysWritable("a retry", inject(kvorumtest.Fault{Error: code})); len(s.Failed) > 0 {
			t.Errorf("the client did not retry %s: %v", code.Message, s.Failed)
		}
		reported.expect("unwritable during a retry")
	}
	load.NoWriteFails("a rejection", inject(kvorumtest.Fault{Error: kerr.InvalidRecord}))
	reported.expect("writes failed during a rejection")
	load.Verify()
}

func TestLoadFindsLostRecords(t *testing.T) {
	c, load, reported := startLocalLoad(t)
	var first kadm.Offsets
	first.AddOffset(LoadTopic, 2, 1, -1)
	deleted, err := kadm.NewClient(cluster.NewClient(t, kgo.SeedBrokers(c.Bootstrap))).DeleteRecords(t.Context(), first)
	if err != nil || deleted.Error() != nil {
		t.Fatal(err, deleted.Error())
	}
	load.Verify()
	reported.expect("lacks partition2-0 ")
}
