//go:build processes && linux

package fulldisk

import (
	"net/http"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/disk"
)

// TestBrokerWithFullDisk fills a broker's disk completely, so that its copy of the metadata log cannot advance. The broker must keep running, exit on SIGTERM,
// wait for disk space at startup, and catch up once space is freed.
func TestBrokerWithFullDisk(t *testing.T) {
	if !disk.InMountNamespace(t) {
		return
	}
	s := startCluster(t, 1)
	s.add(s.quorum.FormatKvorumBrokers(s.ctx, t, 1, nil)[0])
	broker := s.nodes[1]
	s.alter()
	cluster.WaitUntil(s.t, "the broker is ready", func() bool { return s.ready(1).status == http.StatusOK })
	s.disks[1].Fill()
	s.alterMany(100) // more than fits into the broker's existing files
	s.awaitFull(1)
	if !broker.Running() {
		t.Fatalf("the broker has exited:\n%s", broker.Process().Tail())
	}
	s.checkExitsOnSIGTERM(1)
	broker.Start(t)
	s.awaitFull(1)
	s.checkLogRate(1)
	s.disks[1].Free()
	cluster.WaitUntil(s.t, "the broker has caught up and is ready", func() bool {
		h, controller := s.ready(1), s.ready(0)
		return h.status == http.StatusOK && h.Broker.Offset >= controller.Controller.Offset-10
	})
}
