package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/batcher"
	"kvorum/broker/coordinator/txn"
	txncore "kvorum/broker/coordinator/txn/core"
	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// newTransactions creates the transaction coordinator. The replicas and the producer ID allocator must already exist.
func (b *Broker) newTransactions() *txn.Coordinator {
	own := b.cfg.Node.Broker
	return txn.New(txn.Config{
		Self: kafka.BrokerID(b.cfg.Node.ID), World: b.transactionWorld(b.layers.Load(), image.Empty()),
		NewID: b.producerIDs.Next, Leader: b.replicas.Leader, Dial: b.toBrokers(), RequestTimeout: own.MarkerTimeout,
		Clock: clock.System, Logger: b.logger.With("component", "transactions"),
	})
}

func (b *Broker) transactionWorld(layers *config.Layers, im *image.Image) txncore.World {
	return txncore.World{
		Version: im.FeatureLevel(image.FeatureTransactionVersion), ExpirationMs: layers.TransactionalIDExpiration().Milliseconds(),
		ExpiryCheckMs: b.cfg.Node.Broker.Transactions.ExpiryCheck.Milliseconds(),
	}
}

// toBrokers returns a dial function that connects to the inter-broker listener of any broker in the latest image, including this broker.
func (b *Broker) toBrokers() batcher.Dial { return b.toBrokersAs("transactions") }

// toBrokersAs is like toBrokers, with a client ID that names the purpose of the connections.
func (b *Broker) toBrokersAs(purpose string) batcher.Dial {
	at, dial := b.cfg.Node.Broker.InterBrokerListener(), b.cfg.brokerDialer(purpose)
	return func(ctx context.Context, id kafka.BrokerID) (batcher.Link, error) {
		peer := b.visible.Load().Broker(id)
		to, ok := peer.Endpoint(at.Name)
		if !ok {
			return nil, fmt.Errorf("broker %d has no listener %s", id, at.Name)
		}
		c, err := dial(ctx, to)
		if err != nil {
			return nil, err // avoid returning a non-nil Link that holds a nil connection
		}
		return &registrationLink{Link: c, current: func() bool {
			now := b.visible.Load().Broker(id)
			return now != nil && now.Epoch == peer.Epoch
		}}, nil
	}
}

// registrationLink is a connection that is valid for one registration of a broker. If the broker returns on another machine, nothing resets the idle
// connections to the old machine, and a request on one of them would wait for its timeout.
type registrationLink struct {
	batcher.Link
	current func() bool
}

// Do implements batcher.Link.
func (l *registrationLink) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if !l.current() {
		return nil, errors.New("the broker has registered again since the connection was opened")
	}
	return l.Link.Do(ctx, req)
}
