package main

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/protocol/batch"
)

func TestTimestampsInOtherUnitsChangeNoRecords(t *testing.T) {
	t.Parallel()
	address := kvorumtest.Start(t)
	at := func(words string) []string { return append(strings.Fields(words), "-b", address) }
	prints(t, exit.OK, "", at("topic create events --partitions 1 -c retention.ms=-1 -c message.timestamp.after.max.ms=9223372036854775807")...)
	if r := kvorumReads(t, "1700000000,a\n", at(`topic produce events -f %d,%v\n`)...); r.code != exit.OK || !strings.Contains(r.stderr, "to be in seconds") {
		t.Errorf("a timestamp in seconds: got %+v", r)
	}
	for _, offset := range []string{"1700000000", "1700000000000", "1700000000000000", "1700000000000000000"} {
		prints(t, exit.Failure, "use @1700000000000 for", at("topic trim events --offset "+offset)...)
	}
	prints(t, exit.OK, "1700000000,a", at("topic consume events -o start:end -f %d,%v")...)

	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	metadata, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("events")}}}).RequestWith(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	inMicroseconds := []kmsg.ProduceRequestTopicPartition{{Records: batch.AppendData(nil, 0, -1, 1700000000123456, [][]byte{{'b'}})}}
	req := kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{{Topic: "events", TopicID: metadata.Topics[0].TopicID, Partitions: inMicroseconds}}}
	if resp, err := req.RequestWith(t.Context(), client); err != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("got %+v, %v", resp, err)
	}
	if r := kvorumReads(t, "9999999999999,c\n", at(`topic produce events -f %d,%v\n`)...); r.code != exit.OK {
		t.Errorf("a timestamp that overflows in nanoseconds: got %+v", r)
	}
	prints(t, exit.OK, "", at("topic clone events copy")...)
	prints(t, exit.OK, "1700000000,a;1700000000123456,b;9999999999999,c;", at("topic consume copy -o start:end -f %d,%v;")...)
}
