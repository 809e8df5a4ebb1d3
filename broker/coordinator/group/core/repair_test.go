package core

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/coordinator/group/core/kind"
	logcore "kvorum/broker/coordinator/statelog/core"
	"kvorum/broker/coordinator/statelog/memlog"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
)

func TestJoinIsRejectedIfTheMemberIDWouldBeTooLong(t *testing.T) {
	for length, want := range map[int]errcode.Code{maxIDPrefix: errcode.None, maxIDPrefix + 1: errcode.UnknownServerError} {
		for _, static := range []bool{false, true} {
			w := newHarness(t)
			client, q := strings.Repeat("x", length), joinAs("g", "")
			if instance := client; static {
				client, q.InstanceID = "client", &instance
			}
			if w.request(client, q); len(w.responses) == 0 {
				w.advance(3000)
			}
			a := w.responses[0].Response.(*kmsg.JoinGroupResponse)
			if errcode.Code(a.ErrorCode) != want || want == errcode.None && len(a.MemberID) != maxString {
				t.Errorf("%d bytes, static %t: %v and a member ID of %d bytes, want %v", length, static, errcode.Code(a.ErrorCode), len(a.MemberID), want)
			}
		}
	}
}

// groupRecord returns the record of a stable group whose first member is the leader.
func groupRecord(assignment []byte, members ...string) logcore.Record {
	g, name := newGroup("g", 0), "range"
	g.protocolType, g.protocol, g.generation = consumerType, &name, 4
	for _, id := range members {
		g.add(&member{id: id, sessionTimeoutMs: 10_000, protocols: []protocol{{name, subscription("t")}}, assignment: assignment})
	}
	r := g.record()
	r.Value = widen(r.Value)
	return r
}

// overlong stands for a member ID that widen makes longer than a record allows.
const overlong = "overlong"

// widen returns an encoded key or value as earlier releases wrote it, with a length that has overflowed. The encoders reject such a string.
func widen(encoded []byte) []byte {
	id := memberID(strings.Repeat("x", maxString), [16]byte{})
	return bytes.ReplaceAll(encoded, kbin.AppendString(nil, overlong), append(kbin.AppendUint16(nil, uint16(len(id))), id...))
}

func TestLogsThatEarlierReleasesCouldNotLoadAreLoaded(t *testing.T) {
	consumerMember := widen(kind.Key{Type: 5, Group: "g", Part: overlong}.Append(nil))
	for name, c := range map[string]struct {
		record           logcore.Record
		members, repairs int
	}{
		"overlong member":     {groupRecord([]byte("a"), "short", overlong), 2, 1},
		"overlong leader":     {groupRecord([]byte("a"), overlong, "short"), 2, 1},
		"overlong key":        {logcore.Record{Key: consumerMember}, 0, 1},
		"inflates above 64MB": {groupRecord(make([]byte, batch.DefaultInflateLimit), "short"), 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w, log := newHarness(t), memlog.New(t)
			offset := Committed{Offset: 42, ExpireMs: -1}
			log.Write(batch.LZ4.Default(), c.record, logcore.Record{Key: offsetRef{"g", "t", 0}.key(), Value: offset.value()})
			d := memlog.NewDriver(t, log, NewCore, &w.config, batch.None.Default())
			s := d.Live().(*Core)
			if s.Members("g") != c.members || s.offsets.Len() != 1 || d.Notes[logcore.Repaired] != c.repairs {
				t.Fatalf("loaded %d members and %d offsets with %d repairs", s.Members("g"), s.offsets.Len(), d.Notes[logcore.Repaired])
			}
			d.Advance(10_000)
			d.Turn()
			if n := d.Live().(*Core).Members("g"); n != 0 || d.Notes[logcore.AppendFailed] > 0 {
				t.Errorf("%d members remain after their sessions expired, and %d appends failed", n, d.Notes[logcore.AppendFailed])
			}
		})
	}
}

func TestRepairRejectsOtherDefects(t *testing.T) {
	intact := groupRecord(nil, "short")
	long := groupRecord(nil, overlong)
	for name, r := range map[string]logcore.Record{
		"truncated":              {Key: intact.Key, Value: intact.Value[:len(intact.Value)-1]},
		"overlong and truncated": {Key: long.Key, Value: long.Value[:len(long.Value)-1]},
		"newer version":          {Key: long.Key, Value: append([]byte{0, 9}, long.Value[2:]...)},
		"no key":                 {},
	} {
		if _, ok := NewState().Repair(r); ok {
			t.Errorf("%s: the record was repaired", name)
		}
	}
}
