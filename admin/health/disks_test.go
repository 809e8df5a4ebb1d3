package health

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/admin/internal/conntest"
	"kvorum/admin/quorum"
	"kvorum/internal/diskspace"
	"kvorum/listener"
	"kvorum/protocol"
)

func TestDiskFinding(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	byDefault := diskspace.Limits{MinFree: 64 * mib, Reserve: 32 * mib}
	for _, c := range []struct {
		name          string
		code          int16
		usable, total int64
		limits        diskspace.Limits
		want          string // substring of the problem; empty if no finding is expected
	}{
		{"enough space", 0, 100 * gib, 500 * gib, byDefault, ""},
		{"a broker before Kafka 3.3", 0, -1, -1, byDefault, ""},
		{"below the limit", 0, 50 * mib, 500 * gib, byDefault, "broker 3 is low on disk space: 50.0 MiB of 500.0 GiB free for log directory /data"},
		{"below the resume threshold", 0, 100 * mib, 500 * gib, byDefault, "100.0 MiB"},
		{"a small disk with enough space", 0, 5 * mib, 64 * mib, byDefault, ""},
		{"a small disk", 0, mib, 64 * mib, byDefault, "1.0 MiB of 64.0 MiB"},
		{"a custom limit", 0, 10 * gib, 500 * gib, diskspace.Limits{MinFree: 12 * gib}, "10.0 GiB"},
		{"no limits", 0, mib, 500 * gib, diskspace.Limits{}, ""},
		{"no free space and no limits", 0, 0, 500 * gib, diskspace.Limits{}, "0 bytes of 500.0 GiB"},
		{"failed", 56, -1, -1, byDefault, "log directory /data of broker 3 is offline"},
	} {
		d := kmsg.NewDescribeLogDirsResponseDir()
		d.Dir, d.ErrorCode, d.UsableBytes, d.TotalBytes = "/data", c.code, c.usable, c.total
		f := diskFinding(3, &d, c.limits)
		switch {
		case f == nil && c.want != "":
			t.Errorf("%s: got no finding", c.name)
		case f != nil && (c.want == "" || !strings.Contains(f.Problem, c.want)):
			t.Errorf("%s: got finding %q", c.name, f.Problem)
		}
	}
}

// TestControllerDiskFinding checks that a controller's disk has the same thresholds as a broker's, and that the finding names the controller.
func TestControllerDiskFinding(t *testing.T) {
	d := kmsg.NewDescribeLogDirsResponseDir()
	d.Dir, d.TotalBytes = "/meta", 500<<30
	for usable, want := range map[int64]string{
		100 << 30: "", 1 << 20: "controller 2 is low on disk space: 1.0 MiB of 500.0 GiB free for /meta", 0: "(or out of inodes: see `df -i`)",
	} {
		d.UsableBytes = usable
		f := controllerDiskFinding(2, &d, diskspace.Limits{MinFree: 64 << 20, Reserve: 32 << 20})
		if (f == nil) != (want == "") || f != nil && (!strings.Contains(f.Problem, want) || f.Of != OfControllers) {
			t.Errorf("with %d bytes: got %+v, want %q", usable, f, want)
		}
	}
}

// TestFullDisksWithoutALeader checks that the error for a quorum without a leader shows which controllers are running and which have full disks.
func TestFullDisksWithoutALeader(t *testing.T) {
	var addresses []string
	for _, usable := range []int64{0, 100 << 30} {
		h := protocol.NewHandlers[listener.Handler](protocol.Controller)
		h.Bind(protocol.Key(kmsg.DescribeCluster), func(_ context.Context, r *listener.Request) (listener.Response, error) {
			resp := r.Response().(*kmsg.DescribeClusterResponse)
			resp.ControllerID = -1
			return listener.Reply(resp), nil
		})
		h.Bind(protocol.Key(kmsg.DescribeLogDirs), func(_ context.Context, r *listener.Request) (listener.Response, error) {
			d := kmsg.NewDescribeLogDirsResponseDir()
			d.Dir, d.UsableBytes, d.TotalBytes = "/meta", usable, 500<<30
			resp := r.Response().(*kmsg.DescribeLogDirsResponse)
			resp.Dirs = append(resp.Dirs, d)
			return listener.Reply(resp), nil
		})
		addresses = append(addresses, conntest.Serve(t, h))
	}
	_, err := quorum.Describe(t.Context(), conn.Access{Brokers: addresses, Timeout: conn.ResponseTimeout})
	full, healthy := addresses[0]+" (running, but low on disk space: 0 bytes of 500.0 GiB free", addresses[1]+" (running, but knows of no active controller)"
	if err == nil || !strings.Contains(err.Error(), full) || !strings.Contains(err.Error(), healthy) {
		t.Errorf("got error %v; want it to contain %q and %q", err, full, healthy)
	}
}
