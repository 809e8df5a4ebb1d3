package kvorum;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.BooleanSupplier;
import java.util.stream.Collectors;
import org.apache.kafka.clients.ClientUtils;
import org.apache.kafka.clients.admin.AdminClientConfig;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.DescribeConfigsRequestData;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.network.NetworkSend;
import org.apache.kafka.common.network.Selector;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.DescribeAclsRequest;
import org.apache.kafka.common.requests.DescribeAclsResponse;
import org.apache.kafka.common.requests.DescribeConfigsRequest;
import org.apache.kafka.common.requests.DescribeConfigsResponse;
import org.apache.kafka.common.requests.MetadataRequest;
import org.apache.kafka.common.requests.MetadataResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.internals.LogContext;

/** Reads the state of one node through one of its listeners. The Admin client cannot do this, because it chooses the node itself. */
record ListenerClient(int port, SecurityProtocol protocol) {
    private static final String CONNECTION = "0";
    private static final long TIMEOUT_MS = 30_000;

    MetadataResponse metadata() throws IOException {
        return (MetadataResponse) send(MetadataRequest.Builder.allTopics().build());
    }

    Optional<MetadataResponse.TopicMetadata> topic(String name) throws IOException {
        return metadata().topicMetadata().stream().filter(topic -> topic.topic().equals(name)).findFirst();
    }

    List<AclBinding> acls(AclBindingFilter filter) throws IOException {
        var response = (DescribeAclsResponse) send(new DescribeAclsRequest.Builder(filter).build());
        response.error().error().maybeThrow();
        return DescribeAclsResponse.aclBindings(response.acls());
    }

    /** Returns the broker's configs that do not have their default value, except for secrets. */
    Map<String, String> configs(int brokerId) throws IOException {
        var resource = new DescribeConfigsRequestData.DescribeConfigsResource()
            .setResourceType(ConfigResource.Type.BROKER.id())
            .setResourceName(Integer.toString(brokerId))
            .setConfigurationKeys(null);
        var request = new DescribeConfigsRequest.Builder(new DescribeConfigsRequestData().setResources(List.of(resource))).build();
        var result = ((DescribeConfigsResponse) send(request)).data().results().get(0);
        Errors.forCode(result.errorCode()).maybeThrow();
        return result.configs().stream()
            .filter(config -> config.value() != null && config.configSource() != DescribeConfigsResponse.ConfigSource.DEFAULT_CONFIG.id())
            .collect(Collectors.toMap(config -> config.name(), config -> config.value()));
    }

    private AbstractResponse send(AbstractRequest request) throws IOException {
        var log = new LogContext();
        var config = new AbstractConfig(AdminClientConfig.configDef(), ListenerSecurity.clientConfigs(protocol), false);
        var header = new RequestHeader(request.apiKey(), request.version(), "adapter", 1);
        try (var metrics = new Metrics();
             var selector = new Selector(TIMEOUT_MS, metrics, Time.SYSTEM, "adapter", ClientUtils.createChannelBuilder(config, Time.SYSTEM, log), log)) {
            selector.connect(CONNECTION, new InetSocketAddress("localhost", port), Selector.USE_DEFAULT_BUFFER_SIZE, Selector.USE_DEFAULT_BUFFER_SIZE);
            pollUntil(selector, () -> selector.isChannelReady(CONNECTION));
            selector.send(new NetworkSend(CONNECTION, request.toSend(header)));
            pollUntil(selector, () -> !selector.completedReceives().isEmpty());
            return AbstractResponse.parseResponse(selector.completedReceives().iterator().next().payload(), header);
        }
    }

    /** The selector closes a connection that is idle for TIMEOUT_MS, which ends the wait. */
    private void pollUntil(Selector selector, BooleanSupplier done) throws IOException {
        do {
            selector.poll(100);
            if (!selector.disconnected().isEmpty()) {
                throw new IOException("the connection to port " + port + " failed in state " + selector.disconnected().get(CONNECTION).state());
            }
        } while (!done.getAsBoolean());
    }
}
