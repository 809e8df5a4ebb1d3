package undelete

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/internal/conn"
	"kvorum/listener"
	"kvorum/protocol"
)

// TestApacheKafkaIsNotSentTheRequest uses brokers that do not serve DeletedTopics, and reads from their logs whether they received it.
func TestApacheKafkaIsNotSentTheRequest(t *testing.T) {
	for _, c := range []struct {
		name    string
		configs []string
		sent    bool
	}{
		{"Apache Kafka", []string{"broker.id"}, false},
		{"an earlier release", []string{"broker.id", restoreWindowKey}, true},
		{"configs not disclosed", nil, true},
	} {
		h := protocol.NewHandlers[listener.Handler](protocol.Broker)
		h.Bind(protocol.Key(kmsg.DescribeConfigs), func(_ context.Context, r *listener.Request) (listener.Response, error) {
			resp, broker := r.Response().(*kmsg.DescribeConfigsResponse), kmsg.NewDescribeConfigsResponseResource()
			for _, name := range c.configs {
				broker.Configs = append(broker.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: kmsg.StringPtr("1")})
			}
			resp.Resources = append(resp.Resources, broker)
			return listener.Reply(resp), nil
		})
		var log strings.Builder
		l, err := listener.New(t.Context(), listener.Config{Name: "SCRIPTED", Addr: "127.0.0.1:0", Handlers: h,
			Budget: listener.NewBudget(listener.DefaultBudget), Log: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))})
		if err != nil {
			t.Fatal(err)
		}
		l.Serve(context.WithoutCancel(t.Context()))
		req := protocol.NewDocumentRequest(protocol.KeyDeletedTopics, "", []byte("{}"))
		if _, err := queryBroker(t.Context(), conn.Access{Timeout: time.Minute}, 1, l.Addr().String(), req); !errors.Is(err, errRetainsNothing) {
			t.Errorf("%s: got %v, want %v", c.name, err, errRetainsNothing)
		}
		if err := l.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if sent := strings.Contains(log.String(), "DeletedTopics"); sent != c.sent {
			t.Errorf("%s: sent is %t, want %t; the broker logged:\n%s", c.name, sent, c.sent, &log)
		}
	}
}
