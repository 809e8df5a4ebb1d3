package node

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/diskspace"
	"kvorum/protocol"
	"kvorum/quorum"
	"kvorum/quorum/controller"
)

// logDirsHandler handles DescribeLogDirs on a controller. It reports the usage of the metadata log's disk and lists no partitions.
func logDirsHandler(status func() diskspace.Status) quorum.OwnHandler {
	return func(_ context.Context, _ controller.Caller, req *protocol.Request) kmsg.Response {
		resp, s := req.Response().(*kmsg.DescribeLogDirsResponse), status()
		dir := kmsg.NewDescribeLogDirsResponseDir()
		dir.Dir, dir.TotalBytes, dir.UsableBytes = s.Directory, s.Total, s.Free
		if s.LowOnInodes() {
			dir.UsableBytes = 0 // the protocol has no field for inodes
		}
		resp.Dirs = append(resp.Dirs, dir)
		return resp
	}
}
