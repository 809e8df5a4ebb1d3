package kvorum;

import java.io.IOException;
import java.net.Proxy;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.TimeUnit;

/** One kvorum node, across restarts of its process. */
final class NodeProcess {
    private static final long TIMEOUT_SECONDS = 60;

    final int id;
    final Ports ports;
    private final Layout layout;
    private final Path configFile;
    private final Path logFile;
    private final Map<String, String> overrides = new HashMap<>();
    private Process process; // This is null while the node is meant to be down.
    private boolean brokerRunning;

    NodeProcess(int id, Layout layout) {
        this.id = id;
        this.layout = layout;
        ports = layout.ports.get(id);
        configFile = Path.of(layout.kit.baseDirectory(), id + ".properties");
        logFile = Path.of(layout.kit.baseDirectory(), id + ".log");
    }

    Map<String, String> configs(boolean withBroker) {
        Map<String, String> configs = layout.configs(id, withBroker);
        configs.putAll(overrides);
        return configs;
    }

    boolean brokerRunning() {
        return brokerRunning;
    }

    void formatAndStart() throws IOException, InterruptedException {
        List<String> arguments = new ArrayList<>(List.of("storage", "format"));
        arguments.addAll(layout.formatOptions(id));
        execute(arguments, layout.isBroker(id));
        awaitSuccess();
        start(layout.isBroker(id));
    }

    /** Apache Kafka's test kit stops only the broker of a combined node. A process cannot do that, so the node restarts as a controller. */
    void stopBroker() throws IOException, InterruptedException {
        if (!brokerRunning) {
            return;
        }
        shutDown();
        if (layout.isController(id)) {
            start(false);
            awaitReady();
        }
    }

    void startBroker(Map<String, Object> changedConfigs) throws IOException, InterruptedException {
        if (brokerRunning) {
            return;
        }
        changedConfigs.forEach((name, value) -> overrides.put(name, value.toString()));
        shutDown();
        start(true);
        awaitReady();
    }

    void awaitReady() throws IOException, InterruptedException {
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_SECONDS);
        while (!isReady()) {
            if (process.waitFor(20, TimeUnit.MILLISECONDS) || System.nanoTime() > deadline) {
                throw failure("did not become ready");
            }
        }
    }

    /** Returns the current value of a Prometheus metric without labels. */
    long metric(String name) throws IOException {
        String line = get("/metrics").lines().filter(sample -> sample.startsWith(name + " ")).findFirst()
            .orElseThrow(() -> new IOException("node " + id + " does not export " + name));
        return (long) Double.parseDouble(line.substring(name.length()));
    }

    /** Kills the process and prints its log. It fails if the process had exited by itself, even if the test did not notice. */
    void kill() throws IOException, InterruptedException {
        boolean crashed = process != null && !process.isAlive();
        if (process != null) {
            process.destroyForcibly().waitFor();
        }
        if (Files.exists(logFile)) {
            System.err.println("log of node " + id + ":\n" + Files.readString(logFile));
        }
        if (crashed) {
            throw failure("exited with status " + process.exitValue());
        }
    }

    private void start(boolean withBroker) throws IOException {
        execute(List.of("server"), withBroker);
        brokerRunning = withBroker;
    }

    private void shutDown() throws IOException, InterruptedException {
        brokerRunning = false;
        if (process != null) {
            process.destroy();
            awaitSuccess();
        }
    }

    private void execute(List<String> arguments, boolean withBroker) throws IOException {
        var properties = new Properties();
        properties.putAll(configs(withBroker));
        try (var file = Files.newOutputStream(configFile)) {
            properties.store(file, null);
        }
        var builder = new ProcessBuilder(System.getProperty("kvorum.binary"));
        builder.command().addAll(arguments);
        builder.command().add("--config=" + configFile);
        process = builder.redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.appendTo(logFile.toFile())).start();
    }

    private void awaitSuccess() throws IOException, InterruptedException {
        if (!process.waitFor(TIMEOUT_SECONDS, TimeUnit.SECONDS) || process.exitValue() != 0) {
            throw failure("did not exit with status 0");
        }
        process = null;
    }

    private boolean isReady() {
        try {
            get("/ready");
            return true;
        } catch (IOException notReady) {
            return false;
        }
    }

    private String get(String path) throws IOException {
        var connection = URI.create("http://127.0.0.1:" + ports.metrics() + path).toURL().openConnection(Proxy.NO_PROXY);
        connection.setReadTimeout((int) TimeUnit.SECONDS.toMillis(TIMEOUT_SECONDS));
        try (var body = connection.getInputStream()) {
            return new String(body.readAllBytes(), StandardCharsets.UTF_8);
        }
    }

    private IOException failure(String problem) throws IOException {
        List<String> log = Files.readAllLines(logFile);
        return new IOException("node " + id + " " + problem + ": " + String.join("\n", log.subList(Math.max(0, log.size() - 5), log.size())));
    }
}
