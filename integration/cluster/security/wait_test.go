package security

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// create creates a topic. It retries, because a broker may be briefly fenced.
func create(ctx context.Context, t *testing.T, client *kgo.Client, partitions int32, replicas int16, name string) {
	t.Helper()
	until(t, "the topic exists", func() bool {
		_, err := kadm.NewClient(client).CreateTopic(ctx, partitions, replicas, nil, name)
		return err == nil || errors.Is(err, kerr.TopicAlreadyExists)
	})
}

func until(t *testing.T, what string, reached func() bool) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); !reached(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s: timed out after %v", what, waitTimeout)
		}
	}
}
