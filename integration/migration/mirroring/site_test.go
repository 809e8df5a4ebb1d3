//go:build processes

package mirroring

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/peer"
)

// timeout limits each wait. It is reached only if a test fails.
const timeout = 2 * time.Minute

// site is a running cluster of either implementation, as seen by one test.
type site struct {
	*cluster.Clients
	t *testing.T
	// owner is the test that started the cluster. Restarted nodes belong to it, so that they outlive a subtest.
	owner   *testing.T
	name    string
	brokers []cluster.Server
	ids     []int32 // of brokers
	// bootstrap and security connect a super user.
	bootstrap []string
	security  []kgo.Opt
	// endpoints and credentials connect a mirror. credentials is the path of a properties file, or empty for an unsecured cluster.
	endpoints   []string
	credentials string
	// adminFile is the super user's properties file, or empty if the super user needs none.
	adminFile string
	// shell has a profile for the cluster. It is nil for Apache Kafka.
	shell *cluster.Shell
	// zooKeeper is nil unless the brokers run in ZooKeeper mode.
	zooKeeper *peer.ZooKeeper

	client *kgo.Client
}

// deploy adds configs to a formatted kvorum cluster and starts it.
func deploy(t *testing.T, name string, d *cluster.Deployment, properties map[string]string) *site {
	t.Helper()
	s := &site{owner: t, name: name, bootstrap: d.Bootstrap(), endpoints: d.Bootstrap(), security: d.Security, shell: d.Shell}
	for _, n := range d.Nodes {
		n.AddProperties(t, properties)
	}
	for _, b := range d.Brokers {
		s.brokers, s.ids = append(s.brokers, b), append(s.ids, b.ID)
	}
	if len(d.Security) > 0 {
		s.adminFile = filepath.Join(d.Dir, "admin.properties")
		s.credentials = s.adminFile
	}
	d.Start(t.Context())
	return s.in(t)
}

// startReference starts the README's secured cluster of three combined nodes.
func startReference(t *testing.T, name string, properties map[string]string) *site {
	t.Helper()
	return deploy(t, name, cluster.FormatReference(t.Context(), t, cluster.Binary(t), nil), properties)
}

// in returns the same cluster with clients that belong to another test.
func (s *site) in(t *testing.T) *site {
	other := *s
	other.t = t
	other.Clients = cluster.Connect(t, s.bootstrap, s.options()...)
	other.Timeout, other.Report = timeout, func() string { return "the cluster is the " + s.name }
	other.client = other.NewClient()
	return &other
}

// options returns the options of a super user's client, which notices a leader change quickly.
func (s *site) options(more ...kgo.Opt) []kgo.Opt {
	return slices.Concat([]kgo.Opt{
		kgo.SeedBrokers(s.bootstrap...), kgo.MetadataMinAge(50 * time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }), kgo.FetchMaxWait(100 * time.Millisecond), kgo.UnknownTopicRetries(-1),
	}, s.security, more)
}

// context returns a context that expires after timeout.
func (s *site) context() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
	s.t.Cleanup(cancel)
	return ctx
}

// createTopic creates a topic with a replica on every broker.
func (s *site) createTopic(topic string, partitions int32, configs map[string]string) {
	s.t.Helper()
	values := map[string]*string{}
	for name, value := range configs {
		values[name] = &value
	}
	cluster.CreateTopic(s.t.Context(), s.t, s.Admin(), partitions, int16(len(s.brokers)), values, topic)
	s.awaitReplicas(topic)
}

func (s *site) deleteTopic(topic string) {
	s.t.Helper()
	s.Eventually("the deletion of "+topic, func(ctx context.Context) error {
		_, err := s.Admin().DeleteTopic(ctx, topic)
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil
		}
		return err
	})
}

func (s *site) setConfigs(topic string, configs map[string]string) {
	s.t.Helper()
	var changes []kadm.AlterConfig
	for name, value := range configs {
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	s.Eventually("the configs of "+topic, func(ctx context.Context) error {
		responses, err := s.Admin().AlterTopicConfigs(ctx, changes, topic)
		if err != nil {
			return err
		}
		return responses[0].Err
	})
}

// awaitConfig waits until every broker has a value for a topic config.
func (s *site) awaitConfig(topic, name, want string) {
	s.t.Helper()
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{name}}}
	for _, id := range s.ids {
		s.Eventually(fmt.Sprintf("%s=%s on broker %d", name, want, id), func(ctx context.Context) error {
			response, err := request.RequestWith(ctx, s.client.Broker(int(id)))
			if err != nil {
				return err
			}
			if configs := response.Resources[0].Configs; len(configs) != 1 || configs[0].Value == nil || *configs[0].Value != want {
				return errors.Join(errors.New("the broker has another value"), kerr.ErrorForCode(response.Resources[0].ErrorCode))
			}
			return nil
		})
	}
}

// describe returns the metadata of a topic.
func (s *site) describe(ctx context.Context, topic string) (kadm.TopicDetail, error) {
	topics, err := s.Admin().ListTopics(ctx, topic)
	if err != nil {
		return kadm.TopicDetail{}, err
	}
	if d := topics[topic]; d.Err != nil || len(d.Partitions) == 0 {
		return d, errors.Join(fmt.Errorf("%s does not have the topic %s", s.name, topic), d.Err)
	}
	return topics[topic], nil
}

// awaitReplicas waits until all replicas of the topics are in sync. Without topics, it waits for all topics, including the internal ones.
func (s *site) awaitReplicas(topics ...string) {
	s.t.Helper()
	s.Eventually("all replicas to be in sync", func(ctx context.Context) error {
		details, err := s.Admin().ListTopicsWithInternal(ctx, topics...)
		details.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
				err = fmt.Errorf("%s-%d has leader %d and ISR %v", p.Topic, p.Partition, p.Leader, p.ISR)
			}
		})
		return errors.Join(err, details.Error())
	})
}

// leader returns the broker that leads a partition.
func (s *site) leader(topic string, partition int32) (leader cluster.Server) {
	s.t.Helper()
	s.Eventually(fmt.Sprintf("a leader of %s-%d", topic, partition), func(ctx context.Context) error {
		d, err := s.describe(ctx, topic)
		i := slices.Index(s.ids, d.Partitions[partition].Leader)
		if err != nil || i < 0 || !s.brokers[i].Running() {
			return errors.Join(errors.New("no running broker leads the partition"), err)
		}
		leader = s.brokers[i]
		return nil
	})
	return leader
}

// start starts the given brokers, and waits until they serve requests.
func (s *site) start(brokers ...cluster.Server) {
	s.t.Helper()
	for _, b := range brokers {
		if s.zooKeeper != nil {
			s.awaitUnregistered(s.ids[slices.Index(s.brokers, b)])
		}
		b.Start(s.owner)
	}
	for _, b := range brokers {
		b.WaitReady(peer.WithClientOptions(s.t.Context(), s.security...), s.t)
	}
}

// awaitUnregistered waits until the ZooKeeper session of a killed broker has expired. The broker would fail to start before that.
func (s *site) awaitUnregistered(id int32) {
	s.t.Helper()
	s.Eventually(fmt.Sprintf("the session of broker %d to expire", id), func(ctx context.Context) error {
		ephemerals, err := s.zooKeeper.Command(ctx, "dump")
		if strings.Contains(ephemerals, fmt.Sprintf("/brokers/ids/%d\n", id)) {
			return errors.New("the broker is still registered")
		}
		return err
	})
}

// recover starts the brokers that are down, and waits until all replicas are in sync.
func (s *site) recover() {
	s.t.Helper()
	s.start(slices.DeleteFunc(slices.Clone(s.brokers), cluster.Server.Running)...)
	s.awaitReplicas()
}
