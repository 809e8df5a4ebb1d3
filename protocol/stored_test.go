package protocol

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// nopDecoder is a decoder that accepts any input.
type nopDecoder struct{}

func (nopDecoder) ReadFrom([]byte) error { return nil }

// TestStored checks that complete values are accepted, and that values that are truncated or declare too many tagged fields are rejected.
func TestStored(t *testing.T) {
	text := "x"
	for _, c := range []struct {
		of    *Stored
		value interface{ AppendTo([]byte) []byte }
	}{
		{StoredTransaction, &kmsg.TxnMetadataValue{
			Version: 1, ProducerID: 1, PreviousProducerID: 2, NextProducerID: 3, ClientTransactionVersion: 2, NextProducerEpoch: 4,
			Topics: []kmsg.TxnMetadataValueTopic{{Topic: "a", Partitions: []int32{0, 1}}, {Topic: "b", Partitions: []int32{2}}},
		}},
		{StoredTransaction, &kmsg.TxnMetadataValue{Version: 1}},
		{StoredOffset, &kmsg.OffsetCommitValue{Version: 4, Offset: 7, Metadata: "m", TopicID: [16]byte{1}}},
		{StoredGroup, &kmsg.GroupMetadataValue{
			Version: 4, ProtocolType: "consumer", Protocol: &text, Leader: &text,
			Members: []kmsg.GroupMetadataValueMember{{MemberID: "m", InstanceID: &text, ClientID: "c", Subscription: []byte("s"), Assignment: []byte("a")}, {}},
		}},
	} {
		whole := c.value.AppendTo(nil)
		if err := c.of.Read(whole, 4, nopDecoder{}); err != nil {
			t.Errorf("%+v: %v", c.value, err)
		}
		for n := 2; n < len(whole); n++ {
			if c.of.Read(whole[:n], 4, nopDecoder{}) == nil {
				t.Errorf("%s truncated to %d of %d bytes was accepted", c.of.name, n, len(whole))
			}
		}
	}
	offset := (&kmsg.OffsetCommitValue{Version: 4}).AppendTo(nil)
	if StoredOffset.Read(append(offset[:len(offset)-1], 0xff, 0xff, 0xff, 0xff, 0x0f), 4, nopDecoder{}) == nil {
		t.Error("a value with four billion tagged fields was accepted")
	}
	if err := StoredOffset.Read([]byte{0, 3, 1}, 4, nopDecoder{}); err != nil {
		t.Errorf("non-flexible version: %v", err)
	}
}
