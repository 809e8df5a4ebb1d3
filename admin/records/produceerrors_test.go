package records

import (
	"encoding/binary"
	"errors"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// frame prefixes a request or a response with its size.
func frame(head, body []byte) []byte {
	f := binary.BigEndian.AppendUint32(nil, uint32(len(head)+len(body)))
	return append(append(f, head...), body...)
}

// TestProduceErrorsAreRecorded checks that a Produce error is recorded regardless of how the responses are split into reads and of other responses on the
// connection.
func TestProduceErrorsAreRecorded(t *testing.T) {
	const full = "the disk is full"
	for _, c := range []struct {
		version int16
		message *string
		want    string
	}{
		{7, nil, "partition 3: " + kerr.KafkaStorageError.Error()},
		{8, kmsg.StringPtr(full), "partition 3: " + full},
		{13, kmsg.StringPtr(full + "."), "partition 3: " + full},
	} {
		resp := kmsg.NewPtrProduceResponse()
		resp.Version = c.version
		topic := kmsg.NewProduceResponseTopic()
		for _, code := range []int16{0, kerr.KafkaStorageError.Code} {
			p := kmsg.NewProduceResponseTopicPartition()
			p.Partition, p.ErrorCode, p.ErrorMessage = 3, code, c.message
			topic.Partitions = append(topic.Partitions, p)
		}
		resp.Topics = append(resp.Topics, topic)
		head := []byte{0, 0, 0, 7}
		if resp.IsFlexible() {
			head = append(head, 0)
		}
		other := frame([]byte{0, 0, 0, 6}, make([]byte, 100))
		stream := append(append(append(other, frame([]byte{0, 0, 0, 5}, nil)...), frame(head, resp.AppendTo(nil))...), other...)
		for _, piece := range []int{1, 5, len(stream)} {
			if got := recordedError(t, c.version, stream, piece); got == nil || got.Error() != c.want || !errors.Is(got, kerr.KafkaStorageError) {
				t.Errorf("version %d in reads of %d bytes: got %v, want %s", c.version, piece, got, c.want)
			}
		}
	}
}

// recordedError returns the error recorded from a stream of responses in which correlation ID 7 is the Produce response.
func recordedError(t *testing.T, version int16, stream []byte, piece int) error {
	t.Helper()
	client, broker := net.Pipe()
	defer client.Close()
	var r produceErrors
	conn := &inspectingConn{Conn: client, produceErrors: &r, versions: map[uint32]int16{}}
	go func() {
		defer broker.Close()
		_, _ = broker.Read(make([]byte, 100))
		_, _ = broker.Write(stream)
	}()
	if _, err := conn.Write(frame([]byte{0, 0, 0, byte(version), 0, 0, 0, 7}, []byte("records"))); err != nil {
		t.Fatal(err)
	}
	p := make([]byte, piece)
	for {
		if _, err := conn.Read(p); err != nil {
			return r.why()
		}
	}
}
