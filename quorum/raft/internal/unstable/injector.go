package unstable

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kvorum/quorum/raft/internal/membership"
)

// Injector passes messages to a Raft node as if the replica had sent them to itself. Dragonboat has no API to start an election or to advance its
// logical clock.
type Injector struct {
	self       membership.ReplicaID
	deployment uint64
	deliver    raftio.MessageHandler
	beats      beats
}

// NewInjector returns the Injector of a running replica. deliver is the handler that dragonboat gave to its transport. Check must have succeeded.
func NewInjector(host *dragonboat.NodeHost, self membership.ReplicaID, deliver raftio.MessageHandler) (*Injector, error) {
	user, err := host.GetNodeUser(membership.ShardID)
	if err != nil {
		return nil, err
	}
	if err := checkCounters(reflect.TypeOf(user)); err != nil {
		return nil, err
	}
	cfg := host.NodeHostConfig()
	return &Injector{self, cfg.GetDeploymentID(), deliver, beats{queued: counter(user, queuedPath), handled: counter(user, handledPath)}}, nil
}

// Campaign starts an election without waiting for the election timeout. Raft ignores the call while it has unapplied entries.
func (in *Injector) Campaign() { in.inject(raftpb.Message{Type: raftpb.TimeoutNow}, 1) }

// Tick advances Raft's election and heartbeat timers by count ticks, without advancing request timeouts. Only one goroutine may call it.
func (in *Injector) Tick(count uint64) {
	in.inject(raftpb.Message{Type: raftpb.LocalTick, Hint: in.beats.latest()}, int(count))
}

func (in *Injector) inject(m raftpb.Message, count int) {
	m.ShardID, m.From, m.To = membership.ShardID, uint64(in.self), uint64(in.self)
	in.Receive(slices.Repeat([]raftpb.Message{m}, count)...)
}

// Receive passes messages to Raft as if they had arrived from their senders.
func (in *Injector) Receive(messages ...raftpb.Message) {
	in.deliver(raftpb.MessageBatch{BinVer: raftio.TransportBinVersion, DeploymentId: in.deployment, Requests: messages})
}

// beats reads the number of dragonboat's latest own tick, or beat. Each tick sets dragonboat's request timeout clock to the number that the tick carries, so
// the injected ticks must carry the same number. An estimate is not sufficient, because dragonboat skips a beat whenever it runs late. A number
// that is too large times out the requests in flight, and a number that is too small times out the requests that start before the next beat.
//
// Dragonboat does not expose the number, so it is read from two internal fields that dragonboat accesses atomically.
// TestTicksCarryTheNumberOfTheBeats fails if a new version changes those fields.
type beats struct {
	queued  *uint64 // number of beats delivered to the replica
	handled *uint64 // number in the last tick handled, which may be a stale injected one
	before  uint64  // beats before the replica was started, as far as is known
}

// The fields that lead to the counters. They start at a NodeUser, or at a RequestState, whose type can be checked before dragonboat starts.
const (
	queuedPath  = "node.mq.tick"
	handledPath = "node.pendingConfigChange.ltick"
)

// checkCounters verifies that both paths lead from root to a uint64.
func checkCounters(root reflect.Type) error {
	for _, path := range []string{queuedPath, handledPath} {
		if fieldType(root, path) != reflect.TypeFor[uint64]() {
			return fmt.Errorf("%v has no counter %s; build this program with %s %s", root, path, module, verifiedVersion)
		}
	}
	return nil
}

// fieldType returns the type at the end of a path, or nil if the path does not exist.
func fieldType(t reflect.Type, path string) reflect.Type {
	for name := range strings.SplitSeq(path, ".") {
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t.Kind() != reflect.Struct {
			return nil
		}
		field, ok := t.FieldByName(name)
		if !ok {
			return nil
		}
		t = field.Type
	}
	return t
}

// counter returns the address of a counter that checkCounters has verified.
func counter(root any, path string) *uint64 {
	v := reflect.ValueOf(root)
	for name := range strings.SplitSeq(path, ".") {
		v = reflect.Indirect(v).FieldByName(name)
	}
	return (*uint64)(v.Addr().UnsafePointer())
}

func (b *beats) latest() uint64 {
	handled := atomic.LoadUint64(b.handled) // load first, so that a beat between the two loads is not added to b.before
	queued := atomic.LoadUint64(b.queued)
	if handled > queued+b.before {
		b.before = handled - queued
	}
	return queued + b.before
}
