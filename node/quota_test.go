package node_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// throttles records the throttle times that a client receives.
type throttles struct {
	mu    sync.Mutex
	times []time.Duration
}

func (h *throttles) OnBrokerThrottle(_ kgo.BrokerMetadata, wait time.Duration, _ bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.times = append(h.times, wait)
}

// longest returns the longest throttle time, or 0 if the client was not throttled.
func (h *throttles) longest() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Max(append(h.times, 0))
}

// setQuota sets a quota for a client ID, as kafka-configs does.
func setQuota(ctx context.Context, t *testing.T, c *kgo.Client, clientID, key string, value float64) {
	t.Helper()
	req := kmsg.NewPtrAlterClientQuotasRequest()
	e := kmsg.NewAlterClientQuotasRequestEntry()
	e.Entity = []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: &clientID}}
	e.Ops = []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value}}
	req.Entries = append(req.Entries, e)
	res, err := req.RequestWith(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	if err := kerr.ErrorForCode(res.Entries[0].ErrorCode); err != nil {
		t.Fatal(err)
	}
}

func createTopic(ctx context.Context, t *testing.T, c *kgo.Client, name string, partitions int32) (throttle time.Duration, err error) {
	t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, 1
	req.Topics = append(req.Topics, topic)
	res, err := req.RequestWith(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	return time.Duration(res.ThrottleMillis) * time.Millisecond, kerr.ErrorForCode(res.Topics[0].ErrorCode)
}

// TestByteRateQuotas checks that quotas set on a running node throttle clients without causing errors. The number of records needed depends on
// timing: the rate is measured over ten seconds, so four records sent back to back exceed it. They exceed it by little, because a consumer that is
// more than a second over its quota has to wait for the whole window to pass.
func TestByteRateQuotas(t *testing.T) {
	t.Parallel()
	const window = 11 * time.Second
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	address, _ := run(t, combined(t))
	options := []kgo.Opt{kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0)}
	operator := client(t, address, options...)
	setQuota(ctx, t, operator, "writer", "producer_byte_rate", 10_000)
	setQuota(ctx, t, operator, "reader", "consumer_byte_rate", 10_000)
	if wait, err := createTopic(ctx, t, operator, "orders", 1); err != nil || wait != 0 {
		t.Fatal(err, wait)
	}
	produced := 0
	write := func(c *kgo.Client) {
		t.Helper()
		if err := c.ProduceSync(ctx, kgo.StringRecord(strings.Repeat("x", 26_000))).FirstErr(); err != nil {
			t.Fatal(err)
		}
		produced++
	}
	var sent, got throttles
	for writer := client(t, address, append(options, kgo.ClientID("writer"), kgo.WithHooks(&sent))...); sent.longest() == 0; {
		write(writer)
	}
	if wait := sent.longest(); produced < 4 || wait > window {
		t.Errorf("the producer was throttled for %v after %d records", wait, produced)
	}

	reader := client(t, address, kgo.ClientID("reader"), kgo.WithHooks(&got), kgo.ConsumeTopics("orders"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for read := 0; read < produced || got.longest() == 0; {
		if read == produced {
			write(operator)
		}
		fetches := reader.PollFetches(ctx)
		if err := errors.Join(fetches.Err(), ctx.Err()); err != nil {
			t.Fatal(err)
		}
		read += fetches.NumRecords()
	}
	if wait := got.longest(); wait > window {
		t.Errorf("the consumer was throttled for %v", wait)
	}
}

// TestControllerMutationQuota checks that a client that has created too many partitions is temporarily unable to create more.
func TestControllerMutationQuota(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	address, _ := run(t, combined(t))
	operator := client(t, address)
	setQuota(ctx, t, operator, "greedy", "controller_mutation_rate", 1)
	setQuota(ctx, t, operator, "patient", "controller_mutation_rate", 10)

	// The bucket has 11 tokens. The first request may overdraw it, and the next one must wait more than two minutes for it to refill.
	greedy := client(t, address, kgo.ClientID("greedy"))
	if wait, err := createTopic(ctx, t, greedy, "wide", 150); err != nil || wait != 0 {
		t.Error(err, wait)
	}
	wait, err := createTopic(ctx, t, greedy, "more", 1)
	if !errors.Is(err, kerr.ThrottlingQuotaExceeded) || wait <= 0 || wait > 140*time.Second {
		t.Error("request over the quota:", err, wait)
	}
	if wait, err := createTopic(ctx, t, operator, "others", 1); err != nil || wait != 0 {
		t.Error("client without a quota:", err, wait)
	}
	// Requests forwarded to the controller also count toward the request quota.
	setQuota(ctx, t, operator, "busy", "request_percentage", 0.0001)
	if wait, err := createTopic(ctx, t, client(t, address, kgo.ClientID("busy")), "forwarded", 1); err != nil || wait <= 0 {
		t.Error("forwarded request over the request quota:", err, wait)
	}
	// This bucket has 110 tokens, and the overdraft is repaid after a second.
	patient := client(t, address, kgo.ClientID("patient"))
	_, err = createTopic(ctx, t, patient, "narrow", 120)
	for err == nil || errors.Is(err, kerr.ThrottlingQuotaExceeded) {
		if _, err = createTopic(ctx, t, patient, "more", 1); err == nil {
			return
		}
	}
	t.Error("request after the quota refilled:", err)
}
