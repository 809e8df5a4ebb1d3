package broker

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/remote/catalog"
	"kvorum/broker/storage"
	"kvorum/config"
	"kvorum/internal/vfs"
)

// newCatalogs returns the catalogs of remote segments. They use the replicas and topic auto-creation only while they run.
func (b *Broker) newCatalogs() *catalog.Catalogs {
	own := b.cfg.Node.Broker
	topic := catalog.TopicSettings(own.Remote.Metadata)
	if _, set := b.cfg.Node.Static["offsets.topic.replication.factor"]; set { // The value that suits __consumer_offsets suits this topic too.
		topic.ReplicationFactor = cmp.Or(topic.ReplicationFactor, own.Offsets.ReplicationFactor)
	}
	return catalog.New(catalog.Config{
		Images: b.visible, Dial: b.toBrokersAs("remote-catalog"), NewTopic: topic, Create: b.createOwnTopic,
		LogConfig:        func() storage.LogConfig { return b.replicas.TopicConfig(catalog.Topic) },
		AcceptIncomplete: func() bool { return config.RemoteTuningOf(b.layers.Load().Running()).AcceptIncompleteCatalog },
		MaxBytes:         catalog.MaxBytesOf(b.cfg.Node),
		FS:               vfs.Default, Dir: b.cfg.Node.MetadataLogDir, Logger: b.logger.With("component", "remote-catalog"),
	})
}

// createOwnTopic creates a topic as the broker's principal. It returns an error if the controller rejects the topic or does not respond.
func (b *Broker) createOwnTopic(ctx context.Context, topic kmsg.CreateTopicsRequestTopic) error {
	failure := make(chan string, 1) // The creation can outlive this call.
	b.autoCreate.CreateWithSettings(ctx, nil, []kmsg.CreateTopicsRequestTopic{topic}, func(_, reason string) { failure <- reason })
	select {
	case reason := <-failure:
		return errors.New(reason)
	default:
		return ctx.Err()
	}
}
