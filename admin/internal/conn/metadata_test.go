package conn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestMissingTopicCanBeRetried(t *testing.T) {
	replies := []error{NoTopic("orders"), nil}
	_, err := Retry(t.Context(), func() (_ struct{}, err error) {
		err, replies = replies[0], replies[1:]
		return struct{}{}, err
	}, kerr.UnknownTopicOrPartition)
	if err != nil {
		t.Error(err)
	}
}
