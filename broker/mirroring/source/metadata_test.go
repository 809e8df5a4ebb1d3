package source

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/mirror"
)

func TestSanitizeRemovesWhatCallersCannotUse(t *testing.T) {
	topic := func(name string, partitions ...int32) kmsg.MetadataResponseTopic {
		t := kmsg.MetadataResponseTopic{Topic: &name}
		for _, p := range partitions {
			t.Partitions = append(t.Partitions, kmsg.MetadataResponseTopicPartition{Partition: p})
		}
		return t
	}
	resp := &kmsg.MetadataResponse{
		Brokers: []kmsg.MetadataResponseBroker{{Host: "a", Port: 70000}, {Port: 1}, {Host: "b", Port: 9092}},
		Topics:  []kmsg.MetadataResponseTopic{{}, topic("../x", 0), topic("good", 1, 0), topic("good", 0), topic("gap", 0, 1<<30), topic("twice", 0, 0)},
	}
	if err := sanitize(resp, ""); err != nil || len(resp.Brokers) != 1 {
		t.Fatalf("got brokers %v and error %v, want one broker", resp.Brokers, err)
	}
	var got []string
	for _, t := range resp.Topics {
		got = append(got, fmt.Sprint(*t.Topic, " ", len(t.Partitions), " ", t.ErrorCode))
	}
	if got, want := strings.Join(got, ", "), "good 2 0, gap 0 5, twice 0 5"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if err := sanitize(&kmsg.MetadataResponse{}, ""); err == nil {
		t.Error("a response without brokers was accepted")
	}
}

func TestRedactHidesSecretsThatTheSourceEchoes(t *testing.T) {
	id := &identity{resolved: mirror.Credentials{"ssl.key.password": "key-secret"}, options: map[string]string{"password": "top-secret"}}
	err := id.redact(fmt.Errorf("\x1b[2Jtop-secret\nkey-secret %w%s", io.EOF, strings.Repeat("x", 5000)))
	if text := err.Error(); !strings.HasPrefix(text, " [2J[hidden] [hidden] EOF") || len(text) > 2*maxErrorBytes || !errors.Is(err, io.EOF) {
		t.Errorf("got %.100q with %d bytes", text, len(text))
	}
}
