package core

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
)

func (c *faultCluster) forwarded(id byte, req kmsg.Request) Request {
	caller := controller.Caller{Principal: "User:alice", Forwarded: true, MayUseTokens: true}
	return Request{ID: uint64(id), ForwardID: protocol.ForwardID{id}, Body: req, Caller: caller, DeadlineMs: c.now + 1000}
}

// reply sends a request and returns its reply.
func (c *faultCluster) reply(ev Request) Reply {
	c.t.Helper()
	c.replies = nil
	if c.step(ev); len(c.replies) != 1 {
		c.t.Fatalf("got the replies %+v, want one", c.replies)
	}
	return c.replies[0]
}

func withTokens(cfg *Config) {
	s := &cfg.Settings
	s.DelegationTokenSecret, s.DelegationTokenExpiryMs, s.DelegationTokenMaxMs = []byte("secret"), 3_600_000, 3_600_000
}

func createTopics(names ...string) *kmsg.CreateTopicsRequest {
	req := &kmsg.CreateTopicsRequest{Version: 7}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{
			Topic: name, NumPartitions: 2, ReplicationFactor: 1, Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.ms", Value: new("1234")}},
		})
	}
	return req
}

func TestNewControllerRepeatsTheResponseToAResentRequest(t *testing.T) {
	c := newFaultCluster(t, "2")
	term := uint64(1)
	failOver := func() {
		term++
		c.start(1, term, withTokens, func(cfg *Config) { cfg.Settings.DeleteTopicEnable = true })
	}
	failOver()
	for i, req := range []kmsg.Request{
		createTopics("new", "t"),
		&kmsg.CreatePartitionsRequest{Version: 3, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "new", Count: 3}}},
		&kmsg.DeleteTopicsRequest{Version: 4, TopicNames: []string{"new"}},
		&kmsg.CreateDelegationTokenRequest{Version: 3, MaxLifetimeMillis: -1},
		&kmsg.UnregisterBrokerRequest{BrokerID: 6},
	} {
		ev, name, before := c.forwarded(byte(i+1), req), kmsg.NameForKey(req.Key()), c.core.end()
		first := c.reply(ev)
		if c.core.end() == before {
			t.Fatalf("%s changed nothing: %+v", name, first.Response)
		}
		failOver()
		before, ev.Denied = c.core.end(), errcode.New(errcode.ClusterAuthorizationFailed, "the first attempt revoked the permission")
		if second := c.reply(ev); second.Err != nil || !bytes.Equal(first.Response.AppendTo(nil), second.Response.AppendTo(nil)) {
			t.Errorf("%s returned %+v, and then %+v (%v)", name, first.Response, second.Response, second.Err)
		}
		ev.ForwardID[1]++
		if other := c.reply(ev); other.Err != ev.Denied || c.core.end() != before {
			t.Errorf("another %s request returned %+v, and the log grew by %d records", name, other, c.core.end()-before)
		}
		if token, ok := first.Response.(*kmsg.CreateDelegationTokenResponse); ok && bytes.Contains(c.log, token.HMAC) {
			t.Error("the metadata log contains the token's HMAC")
		}
	}
}

func TestUncommittedAttemptIsNotRepeated(t *testing.T) {
	c := newFaultCluster(t, "2")
	ev := c.forwarded(1, createTopics("new"))
	for ev.ID = range 2 { // The proposal is lost.
		if out, err := c.core.Step(c.now, ev); err != nil || len(out.Replies) > 0 {
			t.Fatalf("got the replies %+v (%v) before the commit", out.Replies, err)
		}
	}
	c.step(Leadership{Term: 2, Self: true})
	if c.reply(ev); c.core.committed().TopicCount() != 2 {
		t.Error("the second attempt did not create the topic")
	}
}

func TestReceiptOfAnUnfinishedTransactionDoesNotCount(t *testing.T) {
	committed, aborted := record.Receipt{Key: record.ReceiptKey{1}}, record.Receipt{Key: record.ReceiptKey{2}}
	begin, abort := &record.BeginTransactionRecord{}, &record.AbortTransactionRecord{}
	r := newReceipts()
	for _, rec := range []record.Record{begin, committed.NoOp(), &record.EndTransactionRecord{}, begin, aborted.NoOp(), abort, begin, aborted.NoOp()} {
		value, err := record.Message{Record: rec}.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		r.replay(batch.AppendData(nil, 0, 1, 1, [][]byte{value}))
	}
	if _, ok := r.find(committed.Key); !ok || len(r.committed) != 1 {
		t.Errorf("got the receipts %v, want only the first", r.committed)
	}
}

func TestOldestReceiptsAreEvicted(t *testing.T) {
	r := newReceipts()
	for i := range byte(20) {
		r.commit(record.Receipt{Key: record.ReceiptKey{i}, Response: make([]byte, maxReceiptResponse)})
	}
	if _, ok := r.find(record.ReceiptKey{19}); !ok || len(r.committed) != maxReceiptBytes/maxReceiptResponse {
		t.Errorf("%d receipts are left, including the latest: %t", len(r.committed), ok)
	}
}
