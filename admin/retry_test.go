package admin_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/admin/internal/conn"
	"kvorum/broker/kvorumtest"
)

// TestRetriesUnknownBroker checks that franz-go's error for a broker that is missing from its metadata is retried. The error is matched by its
// text, which a later franz-go may change.
func TestRetriesUnknownBroker(t *testing.T) {
	t.Parallel()
	bootstrap := kvorumtest.Start(t)
	c, err := admin.Connect(t.Context(), admin.Access{Brokers: []string{bootstrap}, Timeout: 10 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	client, _ := c.Admin()
	for name, permanent := range map[string]bool{"unknown broker": false, "any other error": true} {
		attempts := 0
		_, err := conn.Retry(t.Context(), func() (struct{}, error) {
			attempts++
			switch {
			case permanent:
				return struct{}{}, errors.New("refused")
			case attempts > 2:
				return struct{}{}, nil
			}
			_, err := client.Broker(77).Request(t.Context(), kmsg.NewPtrDescribeGroupsRequest())
			return struct{}{}, &kadm.ShardErrors{Name: "DescribeGroups", AllFailed: true, Errs: []kadm.ShardError{{Err: err}}}
		})
		if (err != nil) != permanent || (attempts == 1) != permanent {
			t.Errorf("%s: got %d attempts, error %v", name, attempts, err)
		}
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := conn.Retry(gone, func() (int, error) { return 0, errors.New("unknown broker") }); err == nil {
		t.Error("got no error after the context was canceled")
	}
}
