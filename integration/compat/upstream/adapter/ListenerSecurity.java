package kvorum;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import org.apache.kafka.common.test.JaasUtils;
import org.apache.kafka.common.test.SslManager;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;

/** Configures TLS and SASL with the certificates and users that Apache Kafka's tests expect. */
final class ListenerSecurity {
    private static final String ADMIN_LOGIN = "%s required username=\"%s\" password=\"%s\""
        .formatted(PlainLoginModule.class.getName(), JaasUtils.KAFKA_PLAIN_ADMIN, JaasUtils.KAFKA_PLAIN_ADMIN_PASSWORD);
    private static final String USERS = " user_%s=\"%s\" user_%s=\"%s\""
        .formatted(JaasUtils.KAFKA_PLAIN_ADMIN, JaasUtils.KAFKA_PLAIN_ADMIN_PASSWORD, JaasUtils.KAFKA_PLAIN_USER1, JaasUtils.KAFKA_PLAIN_USER1_PASSWORD);

    /** Generates the key stores on first use, because few tests need them. */
    private static final class KeyStores {
        private static final SslManager GENERATOR = new SslManager();
        static final Map<String, Object> SERVER = GENERATOR.createSslConfig();
        static final Map<String, Object> CLIENT = GENERATOR.createClientSslConfig();
    }

    /** Adds the configs that a listener needs, unless the test has set them. */
    static void configureServer(Map<String, String> configs, ListenerName listener, SecurityProtocol protocol) {
        if (usesTls(protocol)) {
            KeyStores.SERVER.forEach((name, value) -> configs.putIfAbsent(name, text(value)));
        }
        if (usesSasl(protocol)) {
            Map.of(
                "sasl.enabled.mechanisms", "PLAIN",
                "sasl.mechanism.inter.broker.protocol", "PLAIN",
                "sasl.mechanism.controller.protocol", "PLAIN",
                listener.saslMechanismConfigPrefix("PLAIN") + "sasl.jaas.config", ADMIN_LOGIN + USERS + ";",
                "authorizer.class.name", StandardAuthorizer.class.getName(),
                "super.users", "User:" + JaasUtils.KAFKA_PLAIN_ADMIN
            ).forEach(configs::putIfAbsent);
        }
    }

    /** Returns the configs of a client that authenticates as the super user. */
    static Map<String, Object> clientConfigs(SecurityProtocol protocol) {
        Map<String, Object> configs = new HashMap<>(Map.of("security.protocol", protocol.name));
        if (usesTls(protocol)) {
            configs.putAll(KeyStores.CLIENT);
            configs.put("ssl.endpoint.identification.algorithm", "");
        }
        if (usesSasl(protocol)) {
            configs.put("sasl.mechanism", "PLAIN");
            configs.put("sasl.jaas.config", ADMIN_LOGIN + ";");
        }
        return configs;
    }

    static boolean usesTls(SecurityProtocol protocol) {
        return protocol == SecurityProtocol.SSL || protocol == SecurityProtocol.SASL_SSL;
    }

    private static boolean usesSasl(SecurityProtocol protocol) {
        return protocol == SecurityProtocol.SASL_PLAINTEXT || protocol == SecurityProtocol.SASL_SSL;
    }

    private static String text(Object value) {
        if (value instanceof Password password) {
            return password.value();
        }
        return value instanceof List<?> list ? list.stream().map(Object::toString).collect(Collectors.joining(",")) : value.toString();
    }
}
