package kvorum;

import java.io.File;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import org.apache.kafka.clients.consumer.GroupProtocol;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.api.Type;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.server.common.Feature;
import org.apache.kafka.server.fault.FaultHandlerException;
import org.apache.kafka.test.TestUtils;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.function.Executable;

/** The cluster of one test case, with one kvorum process for each node. */
public final class KvorumCluster implements ClusterInstance {
    private final ClusterConfig config;
    private final boolean combined;
    private final Layout layout;
    private final Map<Integer, NodeProcess> nodes = new TreeMap<>();
    private final Map<Integer, KafkaBroker> brokers = new TreeMap<>();
    private final Map<Integer, ControllerServer> controllers = new TreeMap<>();
    private boolean started;
    private boolean stopped;

    public KvorumCluster(String method, ClusterConfig config, boolean combined) {
        this.config = config;
        this.combined = combined;
        layout = new Layout(method, config, combined);
        for (int id : layout.ports.keySet()) {
            var node = new NodeProcess(id, layout);
            nodes.put(id, node);
            if (layout.isBroker(id)) {
                brokers.put(id, new BrokerView(node, brokerClient(node)).server());
            }
            if (layout.isController(id)) {
                controllers.put(id, new ControllerView(node, this).server());
            }
        }
    }

    @Override
    public void start() {
        if (started) {
            return;
        }
        started = true;
        Assertions.assertDoesNotThrow(() -> {
            var controllersFirst = nodes.values().stream().sorted(Comparator.comparing(node -> !layout.isController(node.id))).toList();
            for (NodeProcess node : controllersFirst) {
                node.formatAndStart();
            }
            for (NodeProcess node : controllersFirst) {
                node.awaitReady();
            }
            waitForReadyBrokers();
            new ControllerView(controllersFirst.get(0), this).publishMetrics();
        });
    }

    @Override
    public void stop() {
        if (stopped) {
            return;
        }
        stopped = true;
        List<Executable> steps = new ArrayList<>();
        nodes.values().forEach(node -> steps.add(node::kill));
        steps.add(() -> Utils.delete(new File(layout.kit.baseDirectory())));
        Assertions.assertAll(steps);
    }

    @Override
    public void shutdownBroker(int id) {
        brokers.get(id).shutdown();
    }

    @Override
    public void startBroker(int id) {
        brokers.get(id).startup();
    }

    @Override
    public void restartBroker(int id, Map<String, Object> changedConfigs) {
        shutdownBroker(id);
        Assertions.assertDoesNotThrow(() -> nodes.get(id).startBroker(changedConfigs));
    }

    @Override
    public void waitForReadyBrokers() throws InterruptedException {
        for (ListenerClient client : brokerClients()) {
            TestUtils.waitForCondition(() -> client.metadata().brokers().size() == brokers.size(), "a broker is missing from the metadata");
        }
    }

    /** Unlike the inherited method, this does not wait for the files to be erased: kvorum retains a deleted topic so that it can be restored. */
    @Override
    public void waitTopicDeletion(String topic) throws InterruptedException {
        for (KafkaBroker broker : aliveBrokers().values()) {
            TestUtils.waitForCondition(() -> broker.metadataCache().numPartitions(topic).isEmpty(), topic + " is still in the metadata");
            for (String directory : broker.config().logDirs()) {
                TestUtils.waitForCondition(() -> Files.notExists(Path.of(directory, topic + "-0")), topic + " is still in " + directory);
            }
        }
    }

    @Override
    public List<Authorizer> authorizers() {
        var controllerClients = controllerBoundPorts().stream().map(port -> new ListenerClient(port, config.controllerSecurityProtocol()));
        return Stream.concat(brokerClients().stream(), controllerClients)
            .map(client -> View.of(Authorizer.class, "acls", call -> client.acls(call.getArgument(0))))
            .toList();
    }

    /** Uses the test's configuration instead of querying a broker, so that a broker cannot exempt itself from the tests of a protocol. */
    @Override
    public Set<GroupProtocol> supportedGroupProtocols() {
        boolean enabled = config.features().getOrDefault(Feature.GROUP_VERSION, Feature.GROUP_VERSION.defaultLevel(config.metadataVersion())) > 0
            && config.serverProperties().getOrDefault("group.coordinator.rebalance.protocols", "consumer").contains("consumer");
        return enabled ? Set.of(GroupProtocol.CLASSIC, GroupProtocol.CONSUMER) : Set.of(GroupProtocol.CLASSIC);
    }

    @Override
    public Map<String, Object> setClientSslConfig(Map<String, Object> configs) {
        Map<String, Object> result = new HashMap<>(configs);
        if (ListenerSecurity.usesTls(config.brokerSecurityProtocol())) {
            ListenerSecurity.clientConfigs(config.brokerSecurityProtocol()).forEach(result::putIfAbsent);
        }
        return result;
    }

    @Override
    public Type type() {
        return combined ? Type.CO_KRAFT : Type.KRAFT;
    }

    @Override
    public ClusterConfig config() {
        return config;
    }

    @Override
    public String clusterId() {
        return layout.kit.clusterId();
    }

    @Override
    public Map<Integer, KafkaBroker> brokers() {
        return new TreeMap<>(brokers);
    }

    @Override
    public Map<Integer, ControllerServer> controllers() {
        return new TreeMap<>(controllers);
    }

    @Override
    public Set<Integer> controllerIds() {
        return controllers().keySet();
    }

    @Override
    public ListenerName clientListener() {
        return config.brokerListenerName();
    }

    @Override
    public ListenerName controllerListenerName() {
        return config.controllerListenerName();
    }

    @Override
    public String bootstrapServers() {
        return addresses(brokerBoundPorts());
    }

    @Override
    public String bootstrapControllers() {
        return addresses(controllerBoundPorts());
    }

    @Override
    public boolean started() {
        return started;
    }

    @Override
    public boolean stopped() {
        return stopped;
    }

    @Override
    public Optional<FaultHandlerException> firstFatalException() {
        throw View.unsupported("ClusterInstance.firstFatalException");
    }

    @Override
    public Optional<FaultHandlerException> firstNonFatalException() {
        throw View.unsupported("ClusterInstance.firstNonFatalException");
    }

    @Override
    public void restartBrokersWithSwappedClientListenerPorts(int first, int second) {
        throw new UnsupportedOperationException("the adapter cannot swap ports, which none of the published tests does");
    }

    /** Returns a client for each running broker. */
    List<ListenerClient> brokerClients() {
        return nodes.values().stream().filter(NodeProcess::brokerRunning).map(this::brokerClient).toList();
    }

    private ListenerClient brokerClient(NodeProcess node) {
        return new ListenerClient(node.ports.client(), config.brokerSecurityProtocol());
    }

    private static String addresses(List<Integer> ports) {
        return ports.stream().map(port -> "localhost:" + port).collect(Collectors.joining(","));
    }
}
