package loads_test

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/load"
	"kvorum/quorum/loads"
	"kvorum/security/link"
)

func TestDeniedQueryIsRepeatedOnlyAfterAChange(t *testing.T) {
	cluster := kvorumtest.StartCluster(t, 1)
	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.Key(protocol.KeyDescribeLoad)}, Error: kerr.ClusterAuthorizationFailed})
	at := netip.MustParseAddrPort(cluster.Bootstrap)
	broker := loads.Registration(1, record.Endpoint{Name: "CLIENTS", Host: at.Addr().String(), Port: at.Port()})
	restarted := *broker
	restarted.BrokerEpoch++
	dials, im := 0, image.Empty()
	c := loads.New(loads.Config{Dial: func(ctx context.Context, to kafka.Endpoint) (net.Conn, error) {
		dials++
		return link.Plaintext(ctx, to)
	}})
	acl := &record.AccessControlEntryRecord{
		ID: kafka.UUID{1}, ResourceType: 4, ResourceName: "kafka-cluster", PatternType: 3, Principal: "User:a", Host: "*", Operation: 2, PermissionType: 3,
	}
	for _, change := range []record.Record{broker, acl, &restarted} {
		d := image.NewDelta(im)
		if err := d.Replay(change); err != nil {
			t.Fatal(err)
		}
		dials, im = 0, d.Apply(image.Position{Offset: im.At().Offset + 1})
		for range 5 {
			if got := c.Collect(t.Context(), im, load.Query{All: true})[1]; !strings.Contains(got.Problem, "CLUSTER_ACTION") {
				t.Fatalf("got %+v, want a denial", got)
			}
		}
		if dials != 2 {
			t.Errorf("%d queries after a %T, want 2", dials, change)
		}
	}
}
