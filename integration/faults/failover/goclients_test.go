//go:build processes && linux

package failover

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/xdg-go/scram"

	"kvorum/integration/kit/cluster"
)

const (
	// applicationPause is the time between two records of an application for the same partition.
	applicationPause = 100 * time.Millisecond
	// franzMetadataMinAge is how long franz-go does not refresh the metadata that it has loaded at startup.
	franzMetadataMinAge = 5 * time.Second
)

var (
	franzApplication = application{name: "franz-go", title: "franz-go", start: startFranz}
	// Transactions in sarama require several other configs to differ from their defaults.
	saramaApplication = application{name: "sarama", title: "sarama", start: startSarama, noTransactions: true}
)

func scratchRecords() (records []*kgo.Record) {
	for i := range int32(replicas) {
		records = append(records, &kgo.Record{Topic: scratchTopic, Partition: i, Value: []byte("record")})
	}
	return records
}

func startFranz(b *testbed, in *instance) {
	manual := kgo.RecordPartitioner(kgo.ManualPartitioner())
	producer, transactional := b.NewClient(manual), b.NewClient(manual, kgo.TransactionalID(in.transactionalID))
	// The context keeps Close from waiting for a failed coordinator.
	consumer := b.NewClient(kgo.ConsumerGroup(in.group), kgo.ConsumeTopics(cluster.Topic), kgo.WithContext(b.t.Context()))
	b.background(func(ctx context.Context) {
		for sleep(ctx, applicationPause) {
			for _, r := range scratchRecords() {
				producer.Produce(ctx, r, func(r *kgo.Record, err error) { in.report(producerRole, r.Partition, err) })
			}
		}
	})
	b.background(func(ctx context.Context) {
		for ctx.Err() == nil {
			fetches := consumer.PollFetches(ctx)
			fetches.EachError(func(_ string, partition int32, err error) { in.report(consumerRole, partition, err) })
			fetches.EachRecord(func(r *kgo.Record) { in.report(consumerRole, r.Partition, nil) })
		}
	})
	b.background(func(ctx context.Context) {
		context.AfterFunc(ctx, transactional.Close) // A canceled context does not fail records that are in flight.
		for sleep(ctx, applicationPause) {
			err := errors.Join(transactional.BeginTransaction(), transactional.ProduceSync(ctx, scratchRecords()...).FirstErr())
			err = errors.Join(err, transactional.EndTransaction(ctx, err == nil))
			for i := range int32(replicas) {
				in.report(transactionRole, i, err)
			}
		}
	})
}

func startSarama(b *testbed, in *instance) {
	producer, err := sarama.NewAsyncProducer(b.Bootstrap(), b.saramaConfig())
	b.NoError(err)
	group, err := sarama.NewConsumerGroup(b.Bootstrap(), in.group, b.saramaConfig())
	b.NoError(err)
	b.background(func(ctx context.Context) {
		defer producer.AsyncClose()
		for sleep(ctx, applicationPause) {
			for _, r := range scratchRecords() {
				producer.Input() <- &sarama.ProducerMessage{Topic: r.Topic, Partition: r.Partition, Value: sarama.ByteEncoder(r.Value)}
			}
		}
	})
	b.background(func(context.Context) {
		for m := range producer.Successes() {
			in.report(producerRole, m.Partition, nil)
		}
	})
	b.background(func(context.Context) {
		for failed := range producer.Errors() {
			in.report(producerRole, failed.Msg.Partition, failed.Err)
		}
	})
	b.background(func(ctx context.Context) {
		defer group.Close()
		for sleep(ctx, pollInterval) { // Consume returns at each rebalance.
			if err := group.Consume(ctx, []string{cluster.Topic}, saramaHandler{in}); err != nil {
				in.report(consumerRole, 0, err)
			}
		}
	})
	b.t.Cleanup(b.repair) // sarama closes only after its requests have ended.
}

func (b *testbed) saramaConfig() *sarama.Config {
	c := sarama.NewConfig()
	c.Producer.Return.Successes, c.Producer.Partitioner = true, sarama.NewManualPartitioner
	if security := b.librdkafkaSecurity(); security != nil {
		c.Net.TLS.Enable, c.Net.TLS.Config = true, &tls.Config{RootCAs: x509.NewCertPool()}
		c.Net.TLS.Config.RootCAs.AppendCertsFromPEM([]byte(security["ssl.ca.pem"]))
		c.Net.SASL.Enable, c.Net.SASL.Mechanism = true, sarama.SASLTypeSCRAMSHA512
		c.Net.SASL.User, c.Net.SASL.Password = security["sasl.username"], security["sasl.password"]
		c.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{} }
	}
	return c
}

// saramaHandler implements sarama.ConsumerGroupHandler.
type saramaHandler struct{ *instance }

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		h.report(consumerRole, m.Partition, nil)
		session.MarkMessage(m, "")
	}
	return nil
}

// scramClient implements sarama.SCRAMClient.
type scramClient struct{ *scram.ClientConversation }

func (c *scramClient) Begin(user, password, authorizationID string) error {
	client, err := scram.SHA512.NewClient(user, password, authorizationID)
	if err == nil {
		c.ClientConversation = client.NewConversation()
	}
	return err
}
