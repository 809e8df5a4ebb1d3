package raft

import (
	"reflect"
	"sync/atomic"

	"github.com/lni/dragonboat/v4"
)

// beats tells the number of dragonboat's newest beat. Each tick sets the clock by which its requests time out
// to the number that the tick carries, so ours have to carry the same. No estimate will do, since dragonboat
// loses a beat whenever it is late for one: a number that is too large ends the requests that are under way,
// and one that is too small those that begin before the next beat.
//
// Dragonboat does not tell the number, so it is read from two of its fields, which it uses atomically.
// TestTicksCarryTheNumberOfTheBeats fails with a version that has others.
type beats struct {
	queued  *uint64 // beats that the replica was given
	handled *uint64 // the number of the last tick that it has handled: that may be an old one of ours
	before  uint64  // beats before the replica was started, as far as known
}

// beatsOf finds them; false when the replica has stopped.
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

func (b *beats) newest() uint64 {
	handled := atomic.LoadUint64(b.handled) // first: a beat in between must not count as one from before
	queued := atomic.LoadUint64(b.queued)
	if handled > queued+b.before {
		b.before = handled - queued
	}
	return queued + b.before
}
