package kvorum;

import java.io.File;
import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import kafka.cluster.Partition;
import kafka.network.SocketServer;
import kafka.server.BrokerServer;
import kafka.server.KafkaApis;
import kafka.server.KafkaConfig;
import kafka.server.ReplicaManager;
import kafka.server.SharedServer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.image.loader.MetadataLoader;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.storage.internals.log.LogManager;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import org.apache.kafka.test.TestUtils;
import scala.Option;
import scala.jdk.javaapi.OptionConverters;

/** Presents a kvorum broker as the BrokerServer that the tests use to find ports, restart brokers and wait for metadata. */
record BrokerView(NodeProcess node, ListenerClient client) {
    BrokerServer server() {
        return new View<>(BrokerServer.class)
            .withAction("startup", () -> node.startBroker(Map.of()))
            .withAction("shutdown", node::stopBroker)
            .withAction("awaitShutdown", () -> TestUtils.waitForCondition(() -> !node.brokerRunning(), "the broker is still running"))
            .with("isShutdown", call -> !node.brokerRunning())
            .with("brokerState", call -> state())
            .with("config", call -> config())
            .with("socketServer", call -> View.of(SocketServer.class, "boundPort", listener -> client.port()))
            .with("dataPlaneRequestProcessor", call -> View.of(KafkaApis.class, "brokerId", unused -> node.id))
            .with("groupCoordinator", call -> View.of(GroupCoordinator.class, "groupMetadataTopicConfigs", unused -> offsetsTopicConfigs()))
            .with("logManager", call -> View.of(LogManager.class, "liveLogDirs", unused -> config().logDirs().stream().map(File::new).toList()))
            .with("sharedServer", call -> View.of(SharedServer.class, "loader", unused -> loader()))
            .with("metadataCache", call -> metadataCache())
            .with("replicaManager", call -> replicaManager())
            .build();
    }

    private BrokerState state() throws IOException {
        return node.brokerRunning() ? BrokerState.fromValue((byte) node.metric("kafka_server_broker_state")) : BrokerState.NOT_RUNNING;
    }

    private KafkaConfig config() throws IOException {
        Map<String, String> configs = node.configs(true);
        if (node.brokerRunning()) {
            configs.putAll(client.configs(node.id));
        }
        return new KafkaConfig(configs, false);
    }

    /** Returns the configs with which the tests create __consumer_offsets themselves. */
    private Map<String, String> offsetsTopicConfigs() throws IOException {
        return Map.of("cleanup.policy", "compact", "compression.type", "producer", "segment.bytes", config().getInt("offsets.topic.segment.bytes").toString());
    }

    /** As in Apache Kafka, a stopped broker has no loader. */
    private MetadataLoader loader() {
        if (!node.brokerRunning()) {
            return null;
        }
        return View.of(MetadataLoader.class, "lastAppliedOffset", call -> node.metric("kafka_broker_metadata_last_applied_record_offset"));
    }

    private KRaftMetadataCache metadataCache() {
        return new View<>(KRaftMetadataCache.class)
            .with("numPartitions", call -> client.topic(call.getArgument(0)).map(topic -> topic.partitionMetadata().size()))
            .with("getLeaderAndIsr", call -> leaderAndIsr(new TopicPartition(call.getArgument(0), call.getArgument(1))))
            .build();
    }

    private Optional<LeaderAndIsr> leaderAndIsr(TopicPartition wanted) throws IOException {
        return client.topic(wanted.topic()).stream()
            .flatMap(topic -> topic.partitionMetadata().stream())
            .filter(partition -> partition.topicPartition.equals(wanted))
            .findFirst()
            .map(partition -> new View<>(LeaderAndIsr.class)
                .with("leader", call -> partition.leaderId.orElse(LeaderAndIsr.NO_LEADER))
                .with("isr", call -> Set.copyOf(partition.inSyncReplicaIds))
                .build());
    }

    private ReplicaManager replicaManager() {
        return new View<>(ReplicaManager.class)
            .with("metadataCache", call -> metadataCache())
            .with("onlinePartition", call -> node.brokerRunning() ? onlinePartition(call.getArgument(0)) : Option.empty())
            .build();
    }

    /** The tests use a partition only to check whether this broker is its leader. */
    private Option<Partition> onlinePartition(TopicPartition partition) throws IOException {
        return OptionConverters.toScala(leaderAndIsr(partition).map(state -> View.of(Partition.class, "leaderLogIfLocal",
            call -> Option.when(state.leader() == node.id, () -> new View<>(UnifiedLog.class).build()))));
    }
}
