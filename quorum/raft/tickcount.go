package raft

import (
	"reflect"
	"sync/atomic"

	"github.com/lni/dragonboat/v4"
)

// beats reads the number of dragonboat's latest beat. Each tick sets dragonboat's request timeout clock to the number that the tick carries, so the
// ticks from ticker.go must carry the same number. An estimate is not sufficient, because dragonboat skips a beat whenever it runs late. A number
// that is too large times out the requests in flight, and a number that is too small times out the requests that start before the next beat.
//
// Dragonboat does not expose the number, so it is read from two internal fields that dragonboat accesses atomically.
// TestTicksCarryTheNumberOfTheBeats fails if a new version changes those fields.
type beats struct {
	queued  *uint64 // number of beats delivered to the replica
	handled *uint64 // number in the last tick handled, which may be a stale one from ticker.go
	before  uint64  // beats before the replica was started, as far as is known
}

// beatsOf locates the counters. It returns false if the replica has stopped.
func beatsOf(host *dragonboat.NodeHost) (beats, bool) {
	user, err := host.GetNodeUser(ShardID)
	if err != nil {
		return beats{}, false
	}
	node := reflect.ValueOf(user).Elem().FieldByName("node").Elem()
	field := func(of, name string) *uint64 {
		return (*uint64)(reflect.Indirect(node.FieldByName(of)).FieldByName(name).Addr().UnsafePointer())
	}
	return beats{queued: field("mq", "tick"), handled: field("pendingConfigChange", "ltick")}, true
}

func (b *beats) latest() uint64 {
	handled := atomic.LoadUint64(b.handled) // load first, so that a beat between the two loads is not added to b.before
	queued := atomic.LoadUint64(b.queued)
	if handled > queued+b.before {
		b.before = handled - queued
	}
	return queued + b.before
}
