package replica

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/replica/follower"
	"kvorum/config"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
)

// newShortFollower returns a pair whose topic is no longer tiered and whose follower has fewer local records than the leader, and the follower's disk.
func newShortFollower(t *testing.T) (*tieredPair, *disk) {
	w, d := newTieredPair(t), newDisk(t)
	w.follower.ps.TuneRemote(config.RemoteTuning{FollowerFromLastTiered: true})
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { w.follower.ps.fetchers.Run(ctx) })
	eventually(t, "the follower to catch up", func() bool { return w.replica(t).HighWatermark() == 100 })
	stop()
	running.Wait()
	w.follower.disks = map[string]*diskspace.Disk{"/logs": d.Disk}
	w.restart(t, false)
	w.publish(topicConfig("orders", "remote.log.delete.on.disable", "true"), topicConfig("orders", "remote.storage.enable", "false"))
	w.leader.led("orders").reconsiderTier()
	w.leaderTiers.Untier(t.Context(), confirmed)
	return w, d
}

func confirmed(context.Context) error { return nil }

func TestCopyOfTheLeadersLogNeedsSpaceForAllOfIt(t *testing.T) {
	w, d := newShortFollower(t)
	p := w.replica(t)
	needed := d.Status().NeedFree + w.leader.led("orders").Log().Size()
	d.set(needed - 1)
	if w.maybeRepair(t); w.repairs.backoffs[p] == nil || !strings.Contains(w.repairs.backoffs[p].why, "not enough disk space") ||
		w.follower.dirs.Moves.Repairing(p.name) {
		t.Fatalf("the copy has started although it does not fit: %+v", w.repairs.backoffs[p])
	}
	d.set(needed)
	clear(w.repairs.backoffs)
	if w.maybeRepair(t); p.Log().LocalStart() != w.localStart {
		t.Errorf("the follower's local log starts at %d, want %d: %+v", p.Log().LocalStart(), w.localStart, w.repairs.backoffs[p])
	}
}

// peerWithoutDescribe is a leader that does not grant DESCRIBE on the cluster.
type peerWithoutDescribe struct{ directPeer }

func (r peerWithoutDescribe) Dial(context.Context, kafka.Endpoint) (follower.Link, error) {
	return r, nil
}

func (r peerWithoutDescribe) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if _, ok := req.(*kmsg.DescribeLogDirsRequest); ok {
		return &kmsg.DescribeLogDirsResponse{ErrorCode: int16(errcode.ClusterAuthorizationFailed)}, nil
	}
	return r.directPeer.Do(ctx, req)
}

func TestLeadersLogIsCopiedIfItsSizeIsUnknown(t *testing.T) {
	w, _ := newShortFollower(t)
	w.follower.ps.client.Peers = peerWithoutDescribe{directPeer{w.leader}}
	p := w.replica(t)
	if w.maybeRepair(t); p.Log().LocalStart() != w.localStart {
		t.Errorf("the follower's local log starts at %d, want %d: %+v", p.Log().LocalStart(), w.localStart, w.repairs.backoffs[p])
	}
}
