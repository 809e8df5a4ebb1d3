package kvorum;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Function;
import java.util.stream.Collectors;
import org.apache.kafka.common.test.TestKitNode;
import org.apache.kafka.common.test.TestKitNodes;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.server.common.MetadataVersion;

/** Derives the configs and format options of each node from a test's annotations. Apache Kafka's TestKitNodes assigns the IDs and directories. */
final class Layout {
    final TestKitNodes kit;
    final Map<Integer, Ports> ports = new TreeMap<>();
    private final String method;
    private final ClusterConfig test;

    Layout(String method, ClusterConfig test, boolean combined) {
        this.method = method;
        this.test = test;
        kit = new TestKitNodes.Builder()
            .setCombined(combined)
            .setNumBrokerNodes(test.numBrokers())
            .setNumControllerNodes(test.numControllers())
            .setNumDisksPerBroker(test.numDisksPerBroker())
            .build();
        kit.controllerNodes().keySet().forEach(id -> ports.put(id, Ports.allocate()));
        kit.brokerNodes().keySet().forEach(id -> ports.computeIfAbsent(id, unused -> Ports.allocate()));
    }

    boolean isBroker(int id) {
        return kit.brokerNodes().containsKey(id);
    }

    boolean isController(int id) {
        return kit.controllerNodes().containsKey(id);
    }

    /** Returns a node's server.properties. Without withBroker, a combined node has only the controller role. */
    Map<String, String> configs(int id, boolean withBroker) {
        TestKitNode node = (isBroker(id) ? kit.brokerNodes() : kit.controllerNodes()).get(id);
        Map<String, String> configs = new TreeMap<>();
        configs.put("node.id", Integer.toString(id));
        configs.put("log.dirs", String.join(",", node.logDataDirectories()));
        configs.put("metadata.log.dir", node.metadataDirectory());
        configs.put("log.cleaner.dedupe.buffer.size", "2097152"); // Some tests depend on this default of Apache Kafka's test kit.
        configs.put("kvorum.metrics.listener", "127.0.0.1:" + ports.get(id).metrics());
        // The tests expect Apache Kafka's default interval. kvorum shortens the interval for small groups unless it is set explicitly.
        configs.put("group.consumer.heartbeat.interval.ms", "5000");
        // These tests expect dozens of requests to complete within one assignment interval, which is a second by default.
        if (method.contains("testOnlineMigrationWith")) {
            configs.put("group.consumer.assignment.interval.ms", "15000");
        }
        // These tests expect the exact API list of a broker without a metrics receiver plugin.
        if (method.contains("ApiVersions")) {
            configs.put("kvorum.telemetry.enable", "false");
        }
        // The tests expect Apache Kafka's replication defaults. With one broker, kvorum's defaults give the same topics.
        if (isController(id) && test.numBrokers() > 1) {
            configs.put("default.replication.factor", "1");
            configs.put("min.insync.replicas", "1");
        }
        addListeners(configs, id, withBroker);
        addQuorum(configs, id);
        configs.putAll(test.serverProperties());
        configs.putAll(test.perServerOverrideProperties().getOrDefault(id, Map.of()));
        // Tests that disable the persister have too few brokers for the default __share_group_state, which kvorum always uses.
        if ("".equals(configs.get("group.share.persister.class.name"))) {
            configs.putIfAbsent("share.coordinator.state.topic.replication.factor", "1");
            configs.putIfAbsent("share.coordinator.state.topic.num.partitions", "1");
        }
        if (withBroker) {
            ListenerSecurity.configureServer(configs, test.brokerListenerName(), test.brokerSecurityProtocol());
        }
        ListenerSecurity.configureServer(configs, test.controllerListenerName(), test.controllerSecurityProtocol());
        return configs;
    }

    private void addListeners(Map<String, String> configs, int id, boolean withBroker) {
        String client = test.brokerListenerName().value();
        String controller = test.controllerListenerName().value();
        Map<String, String> listenersByRole = new TreeMap<>();
        if (withBroker) {
            listenersByRole.put("broker", client + "://localhost:" + ports.get(id).client());
            configs.put("inter.broker.listener.name", client);
        }
        if (isController(id)) {
            listenersByRole.put("controller", controller + "://localhost:" + ports.get(id).controller());
        }
        configs.put("process.roles", String.join(",", listenersByRole.keySet()));
        configs.put("listeners", String.join(",", listenersByRole.values()));
        configs.put("controller.listener.names", controller);
        configs.put("listener.security.protocol.map",
            client + ":" + test.brokerSecurityProtocol() + "," + controller + ":" + test.controllerSecurityProtocol());
    }

    private void addQuorum(Map<String, String> configs, int id) {
        if (test.standalone()) {
            configs.put("controller.quorum.bootstrap.servers", joinControllers(c -> "localhost:" + ports.get(c).controller()));
        } else {
            configs.put("controller.quorum.voters", joinControllers(c -> c + "@localhost:" + ports.get(c).controller()));
        }
        if (isController(id) && test.numControllers() > 1) {
            configs.put("kvorum.raft.listener", "127.0.0.1:" + ports.get(id).raft());
            if (!isStandalone(id)) {
                configs.put("kvorum.raft.voters", joinControllers(c -> c + "@127.0.0.1:" + ports.get(c).raft()));
            }
        }
    }

    private boolean isStandalone(int id) {
        return test.standalone() && id == kit.controllerNodes().firstKey();
    }

    private String joinControllers(Function<Integer, String> format) {
        return kit.controllerNodes().keySet().stream().map(format).collect(Collectors.joining(","));
    }

    /** Returns the options of "kvorum storage format". The latest released metadata.version replaces the tests' default, which is unreleased. */
    List<String> formatOptions(int id) {
        List<String> options = new ArrayList<>(List.of("--cluster-id=" + kit.clusterId()));
        if (isController(id) && test.standalone() && !isStandalone(id)) {
            options.add("--no-initial-controllers");
        } else if (isController(id)) {
            MetadataVersion version = test.metadataVersion().isProduction() ? test.metadataVersion() : MetadataVersion.latestProduction();
            options.add("--release-version=" + version.version());
            test.features().forEach((feature, level) -> options.add("--feature=" + feature.featureName() + "=" + level));
            if (test.standalone()) {
                options.add("--standalone");
            } else {
                options.add("--initial-controllers="
                    + joinControllers(c -> c + "@localhost:" + ports.get(c).controller() + ":" + kit.controllerNodes().get(c).metadataDirectoryId()));
            }
        }
        return options;
    }
}
