package streams

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"

	"kvorum/broker/coordinator/group/core/kind"
)

// values returns records as written by the classes that Apache Kafka 4.4 generates from its schemas. Tagged fields with default values are omitted.
func values(t testing.TB) map[kind.Key][]byte {
	t.Helper()
	text := func(s string) string { return hex.EncodeToString(append([]byte{byte(len(s) + 1)}, s...)) }
	list := map[kind.Key][]byte{}
	for k, parts := range map[kind.Key][]string{
		{Type: typeGroup, Group: "g"}: {
			"0000 00000003 0102030405060708 02", "00 04 00000001", "01 19 02", text("num.standby.replicas"), text("0"), "00",
		},
		{Type: typeTarget, Group: "g"}: {"0000 00000003 01 00 08 0000018f00000000"},
		{Type: typeMember, Group: "g", Part: "m"}: {
			"0000 00", text("rack"), text("client"), text("/host"), "0000ea60 00000001", text("process"), "01", text("host"), "1f90 00",
			"02", text("key"), text("value"), "00", "00",
		},
		{Type: typeMemberTarget, Group: "g", Part: "m"}: {"0000 02", text("0"), "03 00000000 00000001 00", "02", text("1"), "02 00000002 00", "01 00"},
		{Type: typeCurrent, Group: "g", Part: "m"}: {
			"0000 00000003 00000002 02", "02", text("0"), "03 00000000 00000001 01 00 09 03 00000002 00000003", "02", text("1"), "02 00000002 00", "01",
			"02", text("0"), "02 00000002 01 00 05 02 00000002", "01 01 00",
		},
		{Type: typeTopology, Group: "g"}: {
			"0000 00000001 02", text("0"), "02", text("in"), "01", "02", text("log"), "00000000 0000 02", text("cleanup.policy"), text("compact"),
			"00 00", "02", text("r"), "01", "02 02 0000 01 01 00", "00", "00",
		},
	} {
		b, err := hex.DecodeString(strings.ReplaceAll(strings.Join(parts, ""), " ", ""))
		if err != nil {
			t.Fatal(err)
		}
		list[k] = b
	}
	return list
}

// value encodes the group's current record value for a key.
func (g *Group) value(k kind.Key) []byte {
	switch k.Type {
	case typeGroup:
		return g.summary.value()
	case typeTarget:
		return kind.EpochValue(g.target.Epoch, g.target.ComputedMs)
	case typeMember:
		return g.member(k.Part).metadata()
	case typeMemberTarget:
		tasks, _ := g.target.Of.Get(k.Part)
		return rolesValue(tasks)
	case typeCurrent:
		return g.member(k.Part).current()
	}
	return topologyValue(g.topology)
}

func TestRecordsMatchApacheKafka(t *testing.T) {
	g := newGroup("g")
	for k, value := range values(t) {
		if err := g.Fold(k, value); err != nil {
			t.Fatalf("%+v: %v", k, err)
		}
		if got := g.value(k); !bytes.Equal(got, value) {
			t.Errorf("%+v:\n%x is re-encoded as\n%x", k, value, got)
		}
	}
	m := g.member("m")
	if m == nil || m.Endpoint.Port != 8080 || m.Assigned[Active][1].Epoch != 3 || m.Revoking[Active][0].Partition != 2 || g.validated != 1 {
		t.Errorf("%+v, validated %d", m, g.validated)
	}
	if len(g.Keys()) != 6 {
		t.Errorf("got keys %v, want 6 keys", g.Keys())
	}
}

// Apache Kafka before 4.3 did not write assignment epochs, so they default to the member epoch.
func TestTasksWithoutEpochs(t *testing.T) {
	m := newMember("m")
	b, _ := hex.DecodeString("0000" + "00000007" + "00000006" + "01" + "020230" + "0200000001" + "00" + "0101010101" + "00")
	if err := m.readCurrent(b); err != nil || len(m.Assigned[Active]) != 1 || m.Assigned[Active][0].Epoch != 7 {
		t.Errorf("%+v, %v", m.Assigned, err)
	}
}

// Any record is either rejected or survives an encoding round trip, and the group keeps working after loading it.
func FuzzRecords(f *testing.F) {
	for k, value := range values(f) {
		f.Add(uint16(k.Type), value)
	}
	f.Fuzz(func(t *testing.T, of uint16, value []byte) {
		k, g := kind.Key{Type: kind.Type(of), Group: "g"}, newGroup("g")
		if k.Type.HasPart() {
			k.Part = "m"
		}
		known := false
		for _, t := range Types {
			known = known || t == k.Type
		}
		if !known || value == nil || g.Fold(k, value) != nil {
			return
		}
		again := newGroup("g")
		if err := again.Fold(k, g.value(k)); err != nil || !sameState(g, again) {
			t.Fatalf("%x was decoded, but its re-encoding does not round-trip: %v", value, err)
		}
		if g.topology != nil {
			if !same(g.topology, again.topology) {
				t.Fatal("topology differs after a round trip")
			}
			_, _ = LayOut(g.topology, func(topic string) int32 { return int32(len(topic)) })
		}
		g.Describe(true)
	})
}
