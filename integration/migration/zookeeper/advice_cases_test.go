//go:build processes

package zookeeper

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
	"kvorum/integration/kit/peer"
	"kvorum/internal/kafka"
	"kvorum/migration/znode"
)

const restoreTopicID = `set "topic_id" in the topic's znode`

var topicAdvice = []adviceCase[*advisedCluster]{
	{name: "missing topic ID", advice: []string{restoreTopicID}, cause: func(c *advisedCluster) func() { return c.dropTopicID(`{"0":[1,2],"1":[1,2]}`) }},
	{name: "regenerated topic ID", advice: []string{restoreTopicID}, cause: func(c *advisedCluster) func() {
		repair := c.dropTopicID(`{"0":[1,2],"1":[1,2]}`)
		c.assignNewTopicID()
		return repair
	}},
	{name: "partition missing from the znode", advice: []string{"if a log is needed", "resolve any finding"}, cause: func(c *advisedCluster) func() {
		_, id := ordersMetadata(c.Brokers[0], 0)
		c.z.set(c.t, ordersPath, `{"version":3,"topic_id":"`+id+`","partitions":{"0":[1,2]}}`)
		c.z.create(c.t, znode.TopicConfigPath("gone"), `{"version":1,"config":{}}`)
		return func() { c.rewriteAsDescribed(); c.delete(znode.TopicConfigPath("gone")) }
	}},
}

func (c *advisedCluster) rewriteAsDescribed() {
	topics, err := c.adm.ListTopics(c.t.Context(), "orders")
	noError(c.t, err)
	topic := znode.Topic{ID: kafka.TopicID(topics["orders"].ID), Partitions: map[kafka.PartitionID]znode.Assignment{}}
	for id, p := range topics["orders"].Partitions {
		var a znode.Assignment
		for _, replica := range p.Replicas {
			a.Replicas = append(a.Replicas, kafka.BrokerID(replica))
		}
		topic.Partitions[kafka.PartitionID(id)] = a
	}
	c.z.set(c.t, ordersPath, string(topic.Encode()))
}

var znodeAdvice = []adviceCase[*advisedCluster]{
	{name: "invalid znodes", advice: []string{"rewrite the topic's znode", "correct the znode's content", "correct the value"},
		cause: func(c *advisedCluster) func() {
			backup := c.get(znode.TopicConfigPath("orders"))
			c.z.set(c.t, ordersPath, "{")
			c.z.create(c.t, "/config/clients/a", "{")
			c.z.create(c.t, "/config/clients/b", `{"version":1,"config":{"producer_byte_rate":"1M"}}`)
			return func() {
				c.rewriteAsDescribed()
				c.z.set(c.t, "/config/clients/a", backup)
				c.z.set(c.t, "/config/clients/b", `{"version":1,"config":{"producer_byte_rate":"1000000"}}`)
			}
		}},
	{name: "names with other escapes", advice: []string{"note the znode's values"}, cause: func(c *advisedCluster) func() {
		for _, kind := range []string{"users", "clients"} {
			c.z.create(c.t, "/config/"+kind+"/a+b", `{"version":1,"config":{"producer_byte_rate":"1000"}}`)
		}
		return func() {
			for _, kind := range []string{"users", "clients"} {
				c.delete("/config/" + kind + "/a+b")
				c.addConfig(kind, "a b", "producer_byte_rate=1000")
				if data := c.get("/config/" + kind + "/a%20b"); !strings.Contains(data, "1000") {
					c.t.Errorf("the canonical znode of the %s has %s", kind, data)
				}
			}
		}
	}},
	{name: "abandoned claim with pending requests", cause: func(c *advisedCluster) func() {
		c.createTopic("doomed", "[1]")
		c.claim(100)
		c.z.create(c.t, znode.DeleteTopicsPath+"/doomed", "")
		c.z.create(c.t, znode.ReassignmentsPath, `{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[2,1]}]}`)
		c.z.create(c.t, znode.PreferredElectionPath, `{"version":1,"partitions":[{"topic":"orders","partition":0}]}`)
		return func() { c.z.set(c.t, znode.ControllerEpochPath, "100"); c.electController() }
	}, advice: []string{"if the KRaft controllers are permanently shut down", "set /controller_epoch to at least",
		"wait for the deletions", "wait for the reassignment", "wait for the elections"}},
	{name: "state from a later epoch", advice: []string{"set /controller_epoch to %d, then"}, cause: func(c *advisedCluster) func() {
		path := znode.StatePath("orders", 0)
		c.z.set(c.t, path, regexp.MustCompile(`"controller_epoch":\d+`).ReplaceAllString(c.get(path), `"controller_epoch":200`))
		return func() { c.z.set(c.t, znode.ControllerEpochPath, "200"); c.electController() }
	}},
	{name: "rolled back migration", advice: []string{"delete /migration and start again"}, cause: leftoverMigration(9)},
	{name: "abandoned migration", advice: []string{"if no KRaft controllers are running"}, cause: leftoverMigration(-1)},
	{name: "wrong broker address", advice: []string{"set --bootstrap-server"}, cause: func(c *advisedCluster) func() {
		c.flags.Bootstrap, c.flags.Timeout = loopback.Address(c.t), time.Second
		return func() { c.flags.Bootstrap, c.flags.Timeout = c.Brokers[0].Listener, 3*time.Second }
	}},
}

// addConfig runs kafka-configs.sh.
func (c *advisedCluster) addConfig(kind, name, config string) {
	b := c.Brokers[0]
	out, err := b.Kit.Run(c.t.Context(), peer.Configs, "--bootstrap-server", b.Listener, "--alter", "--entity-type", kind, "--entity-name", name,
		"--add-config", config)
	if err != nil || out.Exit != 0 {
		c.t.Fatalf("%v: %v", err, out)
	}
}

func leftoverMigration(offset int) func(*advisedCluster) func() {
	return func(c *advisedCluster) func() {
		c.z.create(c.t, znode.MigrationPath,
			fmt.Sprintf(`{"version":0,"kraft_metadata_offset":%d,"kraft_controller_id":3001,"kraft_metadata_epoch":1,"kraft_controller_epoch":1}`, offset))
		return func() { c.delete(znode.MigrationPath) }
	}
}

// useControllers passes a quorum to the plan.
func (c *advisedCluster) useControllers(q *cluster.Quorum) *cluster.Quorum {
	c.quorum, c.flags.Controllers = q, strings.Join(q.Addresses, ",")
	return q
}

var controllerAdvice = []adviceCase[*advisedCluster]{
	{name: "wrong quorum", advice: []string{"format the controllers with --cluster-id", "run three controllers", "controllers and brokers share one ID space"},
		cause: func(c *advisedCluster) func() {
			q := c.useControllers(cluster.StartKvorum(c.t.Context(), c.t, cluster.Options{Size: 1}))
			return func() { cluster.Kill(q.Controllers...); c.useControllers(c.Controllers(c.t.Context(), c.t, 3, nil)) }
		}},
	{name: "stopped voter with a broker's ID", advice: []string{"controllers and brokers share one ID space"}, cause: func(c *advisedCluster) func() {
		correct := c.flags.Controllers
		q := c.useControllers(cluster.StartKvorum(c.t.Context(), c.t, cluster.Options{Size: 3, FirstID: 2}))
		q.Controllers[0].Kill()
		return func() { cluster.Kill(q.Controllers[1:]...); c.flags.Controllers = correct }
	}},
	{name: "stopped controllers", advice: []string{"start the controllers and check"}, cause: func(c *advisedCluster) func() {
		q := c.useControllers(c.Controllers(c.t.Context(), c.t, 1, nil))
		cluster.Kill(q.Controllers...)
		return func() { q.Start(c.t.Context(), c.t) }
	}},
	{name: "unchecked controllers", advice: []string{"specify the controllers"}, cause: func(c *advisedCluster) func() {
		q := c.Controllers(c.t.Context(), c.t, 1, nil)
		c.Migrate(c.t.Context(), c.t, q, 1)
		c.flags.Controllers = ""
		return func() { c.useControllers(q) }
	}},
}

const (
	topicPolicy     = "create.topic.policy.class.name"
	protocolVersion = "inter.broker.protocol.version"
	dynamicPassword = "listener.name.plaintext.scram-sha-256.sasl.jaas.config"
	scramModule     = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
)

// plugins returns the source of a Java class that contains a topic policy and more.
func plugins(more string) string {
	return `public class Plugins {
	public static class Policy implements org.apache.kafka.server.policy.CreateTopicPolicy {
		public void configure(java.util.Map<String, ?> configs) {}
		public void validate(RequestMetadata request) {}
		public void close() {}
	}` + more + "}"
}

// alterBroker sets a dynamic broker config, or deletes it if value is "".
func alterBroker(t *testing.T, adm *kadm.Client, name, value string, brokers ...int32) {
	t.Helper()
	change := kadm.AlterConfig{Name: name, Value: &value}
	if value == "" {
		change = kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name}
	}
	results, err := adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{change}, brokers...)
	noError(t, err)
	if results[0].Err != nil {
		t.Fatalf("alter %s: %+v", name, results[0])
	}
}

// wrongFollowerID gives the replica on broker 2 another topic ID. repair changes its directory while the broker is stopped.
func wrongFollowerID(repair func(c *advisedCluster, path, id string) error) func(*advisedCluster) func() {
	return func(c *advisedCluster) func() {
		b := c.Brokers[1]
		b.Stop(c.t)
		path, id := ordersMetadata(b, 0)
		noError(c.t, writeTopicID(c, path, topicID(1).String()))
		cluster.StartReady(c.t.Context(), c.t, b)
		return func() {
			b.Stop(c.t)
			noError(c.t, repair(c, path, id))
			cluster.StartReady(c.t.Context(), c.t, b)
		}
	}
}

func writeTopicID(_ *advisedCluster, path, id string) error {
	return os.WriteFile(path, []byte("version: 0\ntopic_id: "+id), 0o644)
}

func (c *advisedCluster) deleteFirstRecord(topic string) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, 1, -1)
	deleted, err := c.adm.DeleteRecords(c.t.Context(), offsets)
	noError(c.t, err)
	noError(c.t, deleted.Error())
}

var brokerAdvice = []adviceCase[*advisedCluster]{
	{name: "follower with another topic ID", advice: []string{restoreTopicID}, cause: wrongFollowerID(writeTopicID)},
	{name: "logs of deleted topics", advice: []string{restoreTopicID, "if a log is needed"}, cause: func(c *advisedCluster) func() {
		leftover, aside := filepath.Join(c.Brokers[1].DataDir(), "leftover-0"), c.t.TempDir()
		noError(c.t, os.Mkdir(leftover, 0o755))
		return wrongFollowerID(func(_ *advisedCluster, path, _ string) error {
			return errors.Join(os.Rename(filepath.Dir(path), filepath.Join(aside, "orders-0")), os.Rename(leftover, filepath.Join(aside, "leftover-0")))
		})(c)
	}},
	{name: "stopped broker", cause: func(c *advisedCluster) func() {
		c.createTopic("old", "[2]")
		c.createTopic("moving", "[1]")
		c.Brokers[1].Stop(c.t)
		c.z.create(c.t, znode.ReassignmentsPath, `{"version":1,"partitions":[{"topic":"moving","partition":0,"replicas":[2]}]}`)
		return func() { cluster.StartReady(c.t.Context(), c.t, c.Brokers[1]) }
	}, advice: []string{"start the broker, or reassign", "bring their brokers back", "the migration restarts every broker twice", "consider waiting",
		"retry as a super user"}},
	{name: "old message format", advice: []string{"remove the config and wait", "wait until retention"}, cause: func(c *advisedCluster) func() {
		b := c.Brokers[1]
		b.Stop(c.t)
		segment := filepath.Join(b.DataDir(), "old-0", "00000000000000000000")
		noError(c.t, os.RemoveAll(segment+".index"))
		noError(c.t, os.WriteFile(segment+".log", messageV1("k", "v", time.Now().UnixMilli()), 0o644))
		c.z.set(c.t, znode.TopicConfigPath("old"), `{"version":1,"config":{"message.format.version":"0.10.2"}}`)
		cluster.StartReady(c.t.Context(), c.t, b)
		return func() {
			c.z.set(c.t, znode.TopicConfigPath("old"), `{"version":1,"config":{}}`)
			c.deleteFirstRecord("old")
		}
	}},
	{name: "dynamic configs and clock skew", cause: func(c *advisedCluster) func() {
		const path, clientAuth = znode.BrokerIDsPath + "/2", "listener.name.plaintext.ssl.client.auth"
		alterBroker(c.t, c.adm, dynamicPassword, scramModule, 2)
		alterBroker(c.t, c.adm, clientAuth, "required", 2)
		c.z.set(c.t, path, regexp.MustCompile(`"timestamp":"\d+"`).ReplaceAllString(c.get(path), `"timestamp":"1"`))
		c.flags.PasswordSecret = ""
		return func() {
			c.flags.PasswordSecret = Secret
			restartWith(c.t, map[string]string{dynamicPassword: scramModule, clientAuth: "required"}, c.Brokers[1])
			alterBroker(c.t, c.adm, dynamicPassword, "", 2)
			alterBroker(c.t, c.adm, clientAuth, "", 2)
		}
	}, advice: []string{"provide the secret", "restrict access to the metadata", "move the config to server.properties", "synchronize the clocks"}},
	{name: "brokers that differ", cause: func(c *advisedCluster) func() {
		b := c.Brokers[1]
		b.Stop(c.t)
		text, err := os.ReadFile(b.PropertiesFile())
		noError(c.t, err)
		text = regexp.MustCompile(`(?m)^(broker\.id|authorizer\.class\.name)=.*$`).ReplaceAll(text, nil)
		noError(c.t, os.WriteFile(b.PropertiesFile(), append(text, protocolVersion+"=3.8\n"...), 0o644))
		cluster.StartReady(c.t.Context(), c.t, b)
		return func() { restartWith(c.t, nil, b) }
	}, advice: []string{"set the same value on every broker; each", "set the same authorizer", "set broker.id="}},
	{name: "plugins", cause: func(c *advisedCluster) func() {
		kit := c.Brokers[0].Kit.WithClass(c.t, "Plugins", plugins("public static class Authorizer extends kafka.security.authorizer.AclAuthorizer {}"))
		c.Brokers[0].Kit, c.Brokers[1].Kit = kit, kit
		restartWith(c.t, map[string]string{"authorizer.class.name": "Plugins$Authorizer", topicPolicy: "Plugins$Policy"}, c.Brokers...)
		return func() {
			c.run("migrate", "preflight", "--zookeeper", c.Connect, "--allow", "authorizer,broker-config,setting-withheld")
			c.run("migrate", "broker-config", c.Brokers[0].PropertiesFile(), "--to", "migration", "--controllers", "3001@"+loopback.Address(c.t),
				"--allow", topicPolicy, "--allow", "authorizer.class.name")
			restartWith(c.t, map[string]string{"authorizer.class.name": "", topicPolicy: ""}, c.Brokers...)
		}
	}, advice: []string{"if this authorizer works without ZooKeeper", "change the config, or ignore it", "keep running Apache Kafka brokers"}},
	{name: "unsupported protocol version", cause: func(c *advisedCluster) func() {
		c.Brokers[1].Properties["log.dirs"] = c.Brokers[1].DataDir() + "," + c.Brokers[1].DataDir() + "2"
		return c.withProtocol("3.6")
	}, advice: []string{"upgrade the brokers to Kafka 3.9", "set inter.broker.protocol.version=3.9 on every broker"}},
	{name: "untested protocol version", advice: []string{"set inter.broker.protocol.version=3.9 if"}, cause: func(c *advisedCluster) func() {
		return c.withProtocol("3.8")
	}},
	{name: "stopped cluster", advice: []string{"start the brokers; brokers in KRaft mode", "start the brokers; if they are running"},
		cause: func(c *advisedCluster) func() {
			for _, b := range c.Brokers {
				b.Stop(c.t)
			}
			return func() { cluster.StartReady(c.t.Context(), c.t, c.Brokers...) }
		}},
	{name: "request log", advice: []string{"check the broker metric"}, allow: []string{"old-clients"}, cause: func(c *advisedCluster) func() {
		return func() {
			b := c.Brokers[0]
			c.addConfig("broker-loggers", "1", "kafka.request.logger=INFO")
			old := kadm.NewClient(c.Client(c.t, kgo.MaxVersions(kversion.V0_11_0())))
			waitUntil(c.t, "the old client in the request log", func() bool {
				_, _ = old.DescribeBrokerConfigs(c.t.Context(), 1) // Only the log entry matters.
				text, err := os.ReadFile(b.LogFile())
				return err == nil && strings.Contains(string(text), `"requestApiVersionDeprecated":true`)
			})
		}
	}},
}

func (c *advisedCluster) withProtocol(version string) (upgrade func()) {
	restartWith(c.t, map[string]string{protocolVersion: version}, c.Brokers...)
	return func() { restartWith(c.t, map[string]string{protocolVersion: "3.9"}, c.Brokers...) }
}

func (c *advisedCluster) run(args ...string) {
	if out, err := exec.CommandContext(c.t.Context(), cluster.Binary(c.t), args...).CombinedOutput(); err != nil {
		c.t.Fatalf("kvorum %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func (c *advisedCluster) alterTopic(topic string, configs map[string]string) {
	var changes []kadm.AlterConfig
	for name, value := range configs {
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	cluster.Eventually(c.t.Context(), c.t, "the configs of "+topic, func(ctx context.Context) error {
		results, err := c.adm.AlterTopicConfigs(ctx, changes, topic)
		if err != nil {
			return err
		}
		return results[0].Err
	})
}

var tieredAdvice = []adviceCase[*advisedCluster]{
	{name: "catalog with retention", advice: []string{"set cleanup.policy=delete"}, cause: func(c *advisedCluster) func() {
		c.alterTopic(kafka.RemoteMetadataTopic, map[string]string{"retention.ms": "86400000"})
		return func() {
			c.alterTopic(kafka.RemoteMetadataTopic, map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"})
		}
	}},
	{name: "withheld class", advice: []string{"check the broker's file"}, allow: []string{"kvorum-class"}, cause: func(c *advisedCluster) func() {
		return func() {
			c.run("migrate", "broker-config", c.Brokers[0].PropertiesFile(), "--to", "kvorum", "--controllers", "3001@"+loopback.Address(c.t))
			c.run("migrate", "preflight", "--zookeeper", c.Connect, "--to-kvorum-brokers", "--allow", "kvorum-class")
		}
	}},
	{name: "catalog that lost records", advice: []string{"check for lost segments"}, allow: []string{"remote-catalog"}, cause: func(c *advisedCluster) func() {
		producer := c.Client(c.t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		noError(c.t, producer.ProduceSync(c.t.Context(), &kgo.Record{Topic: kafka.RemoteMetadataTopic}).FirstErr())
		c.deleteFirstRecord(kafka.RemoteMetadataTopic)
		return func() {
			bucket := "file://" + c.Brokers[0].Properties["rsm.config.storage.root"]
			c.run("storage", "remote", "verify", bucket, "-b", c.Brokers[0].Listener)
			b := c.Brokers[0]
			b.Properties["kvorum.remote.metadata.accept.incomplete"] = "true"
			b.Configure(c.t)
			c.run("migrate", "broker-config", b.PropertiesFile(), "--to", "kvorum", "--controllers", "3001@"+loopback.Address(c.t))
			c.run("migrate", "preflight", "--zookeeper", c.Connect, "--to-kvorum-brokers", "--allow", "kvorum-class,remote-catalog")
		}
	}},
}
