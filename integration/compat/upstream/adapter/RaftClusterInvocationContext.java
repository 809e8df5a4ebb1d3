package org.apache.kafka.common.test.junit;

import java.util.List;
import kvorum.KvorumCluster;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.Extension;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;

/** Replaces Apache Kafka's class of the same name, which creates the cluster of each test case. It must come first on the class path. */
public final class RaftClusterInvocationContext implements TestTemplateInvocationContext {
    private final String method;
    private final ClusterConfig config;
    private final boolean combined;

    public RaftClusterInvocationContext(String method, ClusterConfig config, boolean combined) {
        this.method = method;
        this.config = config;
        this.combined = combined;
    }

    /** Names the topology as Apache Kafka does, so that the runner can read it with either implementation. */
    @Override
    public String getDisplayName(int index) {
        return method + " [" + index + "] Type=Raft-" + (combined ? "Combined" : "Isolated");
    }

    @Override
    public List<Extension> getAdditionalExtensions() {
        var cluster = new KvorumCluster(method, config, combined);
        BeforeEachCallback start = context -> {
            if (config.isAutoStart()) {
                cluster.start();
            }
        };
        AfterEachCallback stop = context -> cluster.stop();
        return List.of(start, stop, new ClusterInstanceParameterResolver(cluster));
    }
}
