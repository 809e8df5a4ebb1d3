package node_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// setBroker sets a dynamic config on one broker, or cluster-wide if broker is empty. A nil value deletes the config.
func setBroker(ctx context.Context, t *testing.T, c *kgo.Client, broker, key string, value *string) error {
	t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeBroker, broker
	change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: value}
	if value == nil {
		change.Op = kmsg.IncrementalAlterConfigOpDelete
	}
	r.Configs = append(r.Configs, change)
	req.Resources = append(req.Resources, r)
	res, err := req.RequestWith(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	return kerr.ErrorForCode(res.Resources[0].ErrorCode)
}

// awaitRejecting waits until the broker immediately closes new connections if want is true, or keeps them open if want is false.
func awaitRejecting(ctx context.Context, t *testing.T, address string, want bool) {
	t.Helper()
	for {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		// An accepted connection stays open and receives nothing.
		_ = c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
		_, err = c.Read(make([]byte, 1))
		_ = c.Close()
		timeout, ok := err.(net.Error)
		if taken := ok && timeout.Timeout(); taken != want {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("timed out waiting for the limit to apply: %v", err)
		}
	}
}

// TestDynamicConfigs checks that a dynamic connection limit applies with Apache Kafka's precedence and can be removed, and that updates of static
// configs are rejected.
func TestDynamicConfigs(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*testTimeout)
	defer cancel()
	address, stop := run(t, combined(t))
	c := client(t, address, kgo.ConnIdleTimeout(15*time.Minute)) // it cannot reconnect while the limit applies
	none, many := "0", "1000"
	set := func(broker string, value *string) {
		t.Helper()
		if err := setBroker(ctx, t, c, broker, "max.connections.per.ip", value); err != nil {
			t.Fatal(err)
		}
	}
	for _, of := range []string{"", "1"} { // open all of the client's connections before the limit applies
		set(of, &many)
		set(of, nil)
	}
	awaitRejecting(ctx, t, address, false)
	// As in Apache Kafka, max.connections.per.ip can be 0 only if there are overrides.
	if err := setBroker(ctx, t, c, "", "max.connections.per.ip", &none); err != kerr.InvalidRequest {
		t.Errorf("limit of 0 without overrides: got %v", err)
	}
	override := "127.0.0.99:10"
	if err := setBroker(ctx, t, c, "", "max.connections.per.ip.overrides", &override); err != nil {
		t.Fatal(err)
	}
	set("", &none)
	awaitRejecting(ctx, t, address, true)
	set("1", &many)
	awaitRejecting(ctx, t, address, false)
	set("1", nil)
	awaitRejecting(ctx, t, address, true)
	byName := "localhost:1000"
	if err := setBroker(ctx, t, c, "1", "max.connections.per.ip.overrides", &byName); err != nil {
		t.Fatal(err)
	}
	awaitRejecting(ctx, t, address, false)
	if err := setBroker(ctx, t, c, "1", "max.connections.per.ip.overrides", nil); err != nil {
		t.Fatal(err)
	}
	awaitRejecting(ctx, t, address, true)
	set("", nil)
	awaitRejecting(ctx, t, address, false)
	if err := setBroker(ctx, t, c, "1", "log.dirs", &many); err != kerr.InvalidRequest {
		t.Errorf("update of log.dirs: got %v", err)
	}
	if err := setBroker(ctx, t, c, "", "num.replica.fetchers", &many); err != kerr.InvalidRequest {
		t.Errorf("update to 1000 fetchers: got %v", err)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
}

// TestStaticHostNameOverride checks that a static per-host limit can use a host name, and that it applies to the host's address.
func TestStaticHostNameOverride(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	address, stop := run(t, combined(t, "max.connections.per.ip=0", "max.connections.per.ip.overrides=localhost:1000"))
	awaitRejecting(ctx, t, address, false)
	if err := stop(); err != nil {
		t.Fatal(err)
	}
}
