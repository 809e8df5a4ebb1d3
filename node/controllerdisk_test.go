package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/diskspace"
	"kvorum/protocol"
	"kvorum/quorum/controller"
)

// TestControllerDescribesLogDirs checks the reported disk usage, including that running out of inodes is reported as no usable space.
func TestControllerDescribesLogDirs(t *testing.T) {
	client := "test"
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Version = 5
	decoded, err := protocol.Decode(protocol.AppendRequest(nil, 1, &client, req)[4:])
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		status diskspace.Status
		usable int64
	}{
		{diskspace.Status{Directory: "/d", Free: 10, Total: 100}, 10},
		{diskspace.Status{Directory: "/d", Free: 10, Total: 100, NeedFiles: 7}, 0},
	} {
		handle := logDirsHandler(func() diskspace.Status { return c.status })
		got := handle(t.Context(), controller.Caller{}, decoded).(*kmsg.DescribeLogDirsResponse)
		if len(got.Dirs) != 1 || got.Dirs[0].Dir != "/d" || got.Dirs[0].TotalBytes != 100 || got.Dirs[0].UsableBytes != c.usable ||
			got.Version != 5 {
			t.Errorf("%+v: got response %+v", c.status, got)
		}
	}
}
