package migrate_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin/migrate"
	"kvorum/broker/kvorumtest"
	"kvorum/internal/kafka"
)

func TestQueryCatalog(t *testing.T) {
	const topic = kafka.RemoteMetadataTopic
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, cluster := t.Context(), kvorumtest.StartCluster(t, 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Bootstrap), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))
	must(err)
	defer client.Close()
	adm := kadm.NewClient(client)
	if f := migrate.QueryCatalog(ctx, adm); f.Err != nil || f.Configs != nil {
		t.Errorf("without the topic: got %+v", f)
	}

	_, err = adm.CreateTopic(ctx, 2, 1, map[string]*string{"retention.ms": new("86400000")}, topic)
	must(err)
	must(client.ProduceSync(ctx, &kgo.Record{Topic: topic}, &kgo.Record{Topic: topic, Partition: 1}).FirstErr())
	deleted, err := adm.DeleteRecords(ctx, kadm.OffsetsList{{Topic: topic, Partition: 1, At: 1}}.Offsets())
	must(err)
	must(deleted.Error())
	if f := migrate.QueryCatalog(ctx, adm); f.Err != nil || f.Configs["retention.ms"] != "86400000" || !slices.Equal(f.Trimmed, []int32{1}) {
		t.Errorf("got %+v", f)
	}

	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.ListOffsets}, Error: kerr.TopicAuthorizationFailed})
	if f := migrate.QueryCatalog(ctx, adm); f.Err == nil {
		t.Errorf("without access to the offsets: got %+v", f)
	}
}
