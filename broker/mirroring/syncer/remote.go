package syncer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/mirroring/source"
	"kvorum/broker/mirroring/syncer/core"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/describe"
	"kvorum/protocol/errcode"
	"kvorum/protocol/mirror"
	"kvorum/security/link"
)

// configsPerRequest limits the topics in a DescribeConfigs request. The response has about 2 KB for each topic.
const configsPerRequest = 500

// remote reads the topics and configs of a source cluster. Its methods must not be called concurrently.
type remote struct {
	*client
	cluster *source.Cluster
	// clusterID and brokers come from the latest Metadata response.
	clusterID string
	brokers   []kafka.Endpoint

	groupConfigs groupConfigCache
}

// connect returns a remote, which opens its connections on demand. The caller must close it.
func (s *Syncer) connect(name string, def *definition) *remote {
	cluster := source.New(source.Config{
		Mirror: name, Bootstrap: def.Source, ClusterID: def.SourceClusterID, Credentials: def.credentials, Static: s.cfg.Layers().Static,
	})
	return &remote{client: newClient(cluster.DialAdmin, maxGroups), cluster: cluster}
}

func (r *remote) close() {
	r.client.close()
	r.cluster.Close()
}

// topics describes the named topics, or all visible topics if names is nil.
func (r *remote) topics(ctx context.Context, names []string) ([]core.SourceTopic, error) {
	resp, err := r.cluster.Metadata(ctx, names)
	if err != nil {
		return nil, err
	}
	if resp.ClusterID != nil {
		r.clusterID = *resp.ClusterID
	}
	endpoints := make(map[int32]kafka.Endpoint, len(resp.Brokers))
	r.brokers = nil
	for _, b := range resp.Brokers {
		endpoints[b.NodeID] = kafka.Endpoint{Host: b.Host, Port: uint16(b.Port)}
		r.brokers = append(r.brokers, endpoints[b.NodeID])
	}
	topics := make([]core.SourceTopic, len(resp.Topics))
	for i, t := range resp.Topics {
		topics[i] = core.SourceTopic{Name: *t.Topic, ID: t.TopicID, Internal: t.IsInternal, Error: errcode.Code(t.ErrorCode)}
		for _, p := range t.Partitions {
			topics[i].Leaders = append(topics[i].Leaders, endpoints[p.Leader])
		}
	}
	return topics, nil
}

// allTopics describes the visible topics, sorted by name. It also requests the topics that are being mirrored and the topics that the pattern names, if
// they are not listed. Their error codes distinguish a deleted topic from a missing permission.
func (r *remote) allTopics(ctx context.Context, pattern string, d core.Destination) ([]core.SourceTopic, error) {
	topics, err := r.topics(ctx, nil)
	if err != nil {
		return nil, err
	}
	unlisted := map[string]bool{}
	for _, name := range core.Named(pattern, d.Selects) {
		unlisted[name] = describe.TopicName(name) == nil
	}
	for name, local := range d.Topics {
		unlisted[name] = local.Phase == mirror.Mirroring
	}
	for _, t := range topics {
		delete(unlisted, t.Name)
	}
	maps.DeleteFunc(unlisted, func(_ string, wanted bool) bool { return !wanted })
	if len(unlisted) > 0 {
		more, err := r.topics(ctx, slices.Collect(maps.Keys(unlisted)))
		if err != nil {
			return nil, err
		}
		topics = append(topics, slices.DeleteFunc(more, func(t core.SourceTopic) bool { return !unlisted[t.Name] })...)
	}
	slices.SortFunc(topics, compareTopics)
	return topics, nil
}

func compareTopics(a, b core.SourceTopic) int { return strings.Compare(a.Name, b.Name) }

// configs passes the configs of each topic to found. It skips a topic whose configs cannot be read, and continues with the others.
func (r *remote) configs(ctx context.Context, topics []core.SourceTopic, findings *core.Findings, found func(topic string, c core.SourceConfigs)) error {
	var failure error
	for chunk := range slices.Chunk(topics, configsPerRequest) {
		req, requested := kmsg.NewPtrDescribeConfigsRequest(), map[string]bool{}
		for _, t := range chunk {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.Name})
			requested[t.Name] = true
		}
		body, err := r.doAny(ctx, r.brokers, req)
		if errors.Is(err, link.ErrNoVersion) {
			for _, t := range chunk {
				found(t.Name, nil)
			}
			continue
		}
		if err != nil {
			return fmt.Errorf("read the topic configs of the source: %w", r.cluster.Redact(err))
		}
		for _, resource := range body.(*kmsg.DescribeConfigsResponse).Resources {
			name, code := resource.ResourceName, errcode.Code(resource.ErrorCode)
			switch {
			case !requested[name], code == errcode.UnknownTopicOrPartition: // This broker has not seen the topic yet, or has seen its deletion.
			case code == errcode.None:
				found(name, sourceConfigs(resource.Configs))
			case code == errcode.TopicAuthorizationFailed:
				findings.Add(mirror.MissingPermission, name, "The source does not allow DESCRIBE_CONFIGS on topic %s. Until you grant it, the mirror neither "+
					"creates the topic nor follows its configs, because this cluster's defaults could delete records.", name)
			default:
				failure = fmt.Errorf("read the configs of source topic %s: %w", name, code.Err())
			}
			delete(requested, name)
		}
		for name := range requested {
			failure = fmt.Errorf("read the configs of source topic %s: the response omits the topic", name)
		}
	}
	return failure
}

func sourceConfigs(entries []kmsg.DescribeConfigsResponseResourceConfig) core.SourceConfigs {
	configs := make(core.SourceConfigs, len(entries))
	for _, e := range entries {
		if e.Value != nil {
			configs[e.Name] = core.SourceConfig{Value: *e.Value, Override: e.Source == kmsg.ConfigSourceDynamicTopicConfig}
		}
	}
	return configs
}
