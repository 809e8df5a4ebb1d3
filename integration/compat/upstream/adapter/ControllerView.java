package kvorum;

import com.yammer.metrics.core.Meter;
import com.yammer.metrics.core.Metric;
import com.yammer.metrics.core.MetricName;
import com.yammer.metrics.core.MetricsRegistry;
import java.io.IOException;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import kafka.network.SocketServer;
import kafka.raft.KafkaRaftManager;
import kafka.server.ControllerServer;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.raft.LogOffsetMetadata;
import org.apache.kafka.raft.RaftLog;
import org.apache.kafka.server.metrics.KafkaYammerMetrics;
import org.mockito.invocation.InvocationOnMock;

/** Presents a kvorum controller as the ControllerServer that the tests use to find ports, topic IDs and the end of the metadata log. */
record ControllerView(NodeProcess node, KvorumCluster cluster) {
    ControllerServer server() {
        return new View<>(ControllerServer.class)
            .with("config", call -> config())
            .with("socketServer", call -> socketServer())
            .with("raftManager", call -> View.of(KafkaRaftManager.class, "raftLog", unused -> raftLog()))
            .with("controller", call -> View.of(Controller.class, "findAllTopicIds", unused -> CompletableFuture.completedFuture(topicIds())))
            .build();
    }

    private KafkaConfig config() {
        return new KafkaConfig(node.configs(node.brokerRunning()), false);
    }

    private SocketServer socketServer() {
        return new View<>(SocketServer.class).with("boundPort", call -> node.ports.controller()).with("config", call -> config()).build();
    }

    private RaftLog raftLog() {
        return View.of(RaftLog.class, "endOffset", call -> new LogOffsetMetadata(node.metric("kafka_raft_log_end_offset")));
    }

    /** Controllers do not serve Metadata requests, so the IDs come from a broker that has caught up. */
    private Map<String, Uuid> topicIds() throws IOException, InterruptedException {
        cluster.ensureConsistentMetadata();
        return cluster.brokerClients().get(0).metadata().topicMetadata().stream().collect(Collectors.toMap(topic -> topic.topic(), topic -> topic.topicId()));
    }

    /** Publishes the controller's count of unclean elections in this JVM's metrics registry, where the tests read it. */
    void publishMetrics() throws ReflectiveOperationException {
        var name = new MetricName("kafka.controller", "ControllerStats", "UncleanLeaderElectionsPerSec");
        Meter meter = new View<>(Meter.class)
            .with("count", call -> node.metric("kafka_controller_stats_unclean_leader_elections_total"))
            .with("processWith", InvocationOnMock::callRealMethod)
            .withAction("stop", () -> {})
            .build();
        // The registry has no public method that adds an existing meter.
        var add = MetricsRegistry.class.getDeclaredMethod("getOrAdd", MetricName.class, Metric.class);
        add.setAccessible(true);
        KafkaYammerMetrics.defaultRegistry().removeMetric(name);
        add.invoke(KafkaYammerMetrics.defaultRegistry(), name, meter);
    }
}
