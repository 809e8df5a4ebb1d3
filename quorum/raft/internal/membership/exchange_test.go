package membership

import (
	"bytes"
	"testing"

	"kvorum/internal/kafka"
)

func FuzzExchange(f *testing.F) {
	f.Add(Exchange{Self: sampleReplica, Settled: true, Replace: true, Members: []Replica{{1, testDirectory(1), 5}, sampleReplica},
		Origin: Origin{kafka.EpochOffset{Offset: 4, Epoch: 5}, 6}}.Append(nil))
	f.Add(Exchange{Self: sampleReplica, Observe: true, Why: "127.0.0.1:9193"}.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if e, err := DecodeExchange(b); err == nil && !bytes.Equal(e.Append(nil), b) {
			t.Errorf("%x was decoded as %+v", b, e)
		}
	})
}
