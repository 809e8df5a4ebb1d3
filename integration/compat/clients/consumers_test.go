//go:build processes

package clients

import (
	"context"
	"testing"

	"kvorum/integration/kit/peer"
	"kvorum/internal/testkit/testtier"
)

// TestConsumerProtocol runs consumers with the consumer group protocol (KIP-848). librdkafka consumes the records that it produced. The Java client
// consumes the same records in a group of its own, and then joins librdkafka's group, which has committed all but the latest records.
func TestConsumerProtocol(t *testing.T) {
	testtier.Peers(t)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	j := job{single(ctx, t).Bootstrap, "orders", "billing", []string{"none", "lz4"}}
	got, err := external(ctx, []string{"GROUP_PROTOCOL=consumer"}, peer.Python(t), j.arguments(program(t, "client.py"))...)
	if err != nil {
		t.Fatal(err)
	}
	j.check(t, "librdkafka", got.Values)
	if got.Committed != len(j.want()) {
		t.Errorf("librdkafka committed %d of %d records", got.Committed, len(j.want()))
	}
	driver := peer.Require(t, peer.V43).StartDriver(t)
	read := func(j job) {
		t.Helper()
		values, err := consumeByJava(ctx, driver, j, "consumer")
		if err != nil {
			t.Fatal(err)
		}
		j.check(t, "java", values)
	}
	own := j
	own.group = "audit"
	read(own)
	args := peer.Args{"bootstrap": j.bootstrap, "topic": j.topic, "prefix": "value-zstd", "count": count,
		"properties": map[string]string{"compression.type": "zstd"}}
	if err := driver.Do(ctx, "produce", args, nil); err != nil {
		t.Fatal(err)
	}
	j.codecs = []string{"zstd"}
	read(j)
}
