//go:build processes

package clients

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	segmentio "github.com/segmentio/kafka-go"
	segmentsasl "github.com/segmentio/kafka-go/sasl"
	segmentplain "github.com/segmentio/kafka-go/sasl/plain"
	segmentscram "github.com/segmentio/kafka-go/sasl/scram"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	xdg "github.com/xdg-go/scram"

	"kvorum/config"
)

// loginCounter counts franz-go's connections and SASL handshakes.
type loginCounter struct{ connects, logins atomic.Int64 }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (l *loginCounter) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) {
	l.connects.Add(1)
}

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (l *loginCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == 17 {
		l.logins.Add(1)
	}
}

// runFranzAuth runs a case with franz-go. It also ensures that the client re-authenticates on an existing connection.
func runFranzAuth(ctx context.Context, e authCase) (denied, err error) {
	counter := &loginCounter{}
	options := []kgo.Opt{kgo.SeedBrokers(e.Address), kgo.DialTLSConfig(e.tls), kgo.ConsumeTopics(e.Name), kgo.ConsumerGroup(e.Name),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.WithHooks(counter)}
	if e.Mechanism != "" {
		options = append(options, kgo.SASL(map[string]sasl.Mechanism{
			config.Plain:       plain.Auth{User: e.User, Pass: e.Password}.AsMechanism(),
			config.ScramSHA256: scram.Auth{User: e.User, Pass: e.Password}.AsSha256Mechanism(),
			config.ScramSHA512: scram.Auth{User: e.User, Pass: e.Password, IsToken: e.delegated}.AsSha512Mechanism(),
			config.OAuthBearer: oauth.Auth{Token: e.Token}.AsMechanism(),
		}[e.Mechanism]))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	denied, err = e.use(ctx, func(ctx context.Context, topic, value string) error {
		return client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr()
	}, func(ctx context.Context, last string) error {
		for {
			fetched := client.PollFetches(ctx)
			if err := fetched.Err(); err != nil {
				return err
			}
			for _, r := range fetched.Records() {
				if string(r.Value) == last {
					return nil
				}
			}
		}
	})
	for err == nil && e.Mechanism != "" && counter.logins.Load() <= counter.connects.Load() { // on a busy machine, the client may have missed every session expiry
		time.Sleep(loginPause)
		err = client.Ping(ctx)
	}
	return denied, err
}

// runSegmentAuth runs a case with kafka-go, which does not re-authenticate. It reconnects when its session expires.
func runSegmentAuth(ctx context.Context, e authCase) (denied, err error) {
	var login segmentsasl.Mechanism
	switch e.Mechanism {
	case config.Plain:
		login = segmentplain.Mechanism{Username: e.User, Password: e.Password}
	case config.ScramSHA256:
		login, err = segmentscram.Mechanism(segmentscram.SHA256, e.User, e.Password)
	case config.ScramSHA512:
		login, err = segmentscram.Mechanism(segmentscram.SHA512, e.User, e.Password)
	}
	if err != nil {
		return nil, err
	}
	transport := &segmentio.Transport{TLS: e.tls, SASL: login}
	defer transport.CloseIdleConnections()
	w := &segmentio.Writer{
		Addr: segmentio.TCP(e.Address), Transport: transport, BatchTimeout: time.Millisecond, RequiredAcks: segmentio.RequireAll,
	}
	defer w.Close()
	r := segmentio.NewReader(segmentio.ReaderConfig{
		Brokers: []string{e.Address}, Topic: e.Name, GroupID: e.Name, StartOffset: segmentio.FirstOffset, MaxWait: 100 * time.Millisecond,
		Dialer: &segmentio.Dialer{TLS: e.tls, SASLMechanism: login, Timeout: timeout},
	})
	defer r.Close()
	return e.use(ctx, func(ctx context.Context, topic, value string) error {
		err := w.WriteMessages(ctx, segmentio.Message{Topic: topic, Value: []byte(value)})
		if each := (segmentio.WriteErrors)(nil); errors.As(err, &each) {
			return each[0]
		}
		return err
	}, func(ctx context.Context, last string) error {
		for {
			m, err := r.FetchMessage(ctx)
			if known := segmentio.Error(0); errors.As(err, &known) && known.Temporary() {
				continue // kafka-go leaves retries to the caller while the coordinator loads groups
			}
			if err != nil || string(m.Value) == last {
				return err
			}
		}
	})
}

// conversation implements the SCRAM exchange, which sarama leaves to the application.
type conversation struct {
	hash xdg.HashGeneratorFcn
	*xdg.ClientConversation
}

// Begin implements sarama.SCRAMClient.
func (c *conversation) Begin(user, password, authorize string) error {
	client, err := c.hash.NewClient(user, password, authorize)
	if err == nil {
		c.ClientConversation = client.NewConversation()
	}
	return err
}

// token is an OAuth access token.
type token string

// Token implements sarama.AccessTokenProvider.
func (t token) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(t)}, nil
}

func runSaramaAuth(ctx context.Context, e authCase) (denied, err error) {
	c := sarama.NewConfig()
	c.Version, c.Producer.Return.Successes, c.Consumer.Offsets.Initial = sarama.V3_6_0_0, true, sarama.OffsetOldest
	c.Net.TLS.Enable, c.Net.TLS.Config = true, e.tls
	if e.Mechanism != "" {
		c.Net.SASL.Enable, c.Net.SASL.Mechanism = true, sarama.SASLMechanism(e.Mechanism)
		c.Net.SASL.User, c.Net.SASL.Password = e.User, e.Password
		c.Net.SASL.TokenProvider = token(e.Token)
		c.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
			return &conversation{hash: map[string]xdg.HashGeneratorFcn{config.ScramSHA256: xdg.SHA256, config.ScramSHA512: xdg.SHA512}[e.Mechanism]}
		}
	}
	producer, err := sarama.NewSyncProducer([]string{e.Address}, c)
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	group, err := sarama.NewConsumerGroup([]string{e.Address}, e.Name, c)
	if err != nil {
		return nil, err
	}
	defer group.Close()
	return e.use(ctx, func(_ context.Context, topic, value string) error {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)})
		return err
	}, func(ctx context.Context, last string) error {
		reading, done := context.WithCancel(ctx)
		defer done()
		for reading.Err() == nil { // Consume also returns on a rebalance
			if err := group.Consume(reading, []string{e.Name}, until{last, done}); err != nil {
				return err
			}
		}
		return ctx.Err()
	})
}

// until is a consumer group handler that calls done when it receives the given value.
type until struct {
	value string
	done  func()
}

func (until) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (until) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (u until) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		if string(m.Value) == u.value {
			u.done()
		}
	}
	return nil
}
