package kvorum;

import com.fasterxml.jackson.databind.ObjectMapper;
import io.github.classgraph.ClassGraph;
import io.github.classgraph.ClassInfo;
import io.github.classgraph.MethodInfo;
import io.github.classgraph.ScanResult;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.annotation.Annotation;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Stream;
import org.apache.kafka.common.test.api.ClusterTemplate;
import org.apache.kafka.common.test.api.ClusterTest;
import org.apache.kafka.common.test.api.ClusterTests;
import org.apache.kafka.common.utils.internals.Exit;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Runs test methods for the Go test. Each line of standard input is a command: "list", or the JUnit selector of a method to run. The response is
 * one line of JSON on standard output. Everything that the tests and the nodes print goes to standard error.
 */
public final class Runner {
    private static final List<Class<? extends Annotation>> ANNOTATIONS = List.of(ClusterTest.class, ClusterTests.class, ClusterTemplate.class);

    public static void main(String[] args) throws IOException {
        PrintStream responses = System.out;
        System.setOut(System.err);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> ProcessHandle.current().descendants().forEach(ProcessHandle::destroyForcibly)));
        var json = new ObjectMapper();
        var commands = new BufferedReader(new InputStreamReader(System.in));
        for (String command; (command = commands.readLine()) != null; ) {
            responses.println(json.writeValueAsString(command.equals("list") ? list() : run(command)));
        }
        System.exit(0); // A failed test can leave threads running.
    }

    /** Returns the selectors of all test methods that need a cluster, including inherited methods. */
    private static Set<String> list() {
        Set<String> selectors = new TreeSet<>();
        try (ScanResult scan = new ClassGraph().acceptJars("kafka*-test.jar").enableAllInfo().scan()) {
            for (ClassInfo type : scan.getAllStandardClasses().filter(type -> !type.isAbstract())) {
                for (MethodInfo method : type.getMethodInfo().filter(method -> ANNOTATIONS.stream().anyMatch(method::hasAnnotation))) {
                    List<String> parameters = Stream.of(method.getParameterInfo()).map(parameter -> parameter.getTypeDescriptor().toString()).toList();
                    selectors.add(type.getName() + "#" + method.getName() + "(" + String.join(",", parameters) + ")");
                }
            }
        }
        return selectors;
    }

    private static List<Results.Case> run(String selector) {
        var request = LauncherDiscoveryRequestBuilder.request()
            .selectors(DiscoverySelectors.selectMethod(selector))
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
            .configurationParameter("junit.jupiter.execution.timeout.default", "2m")
            .build();
        // Some tests run a tool that would otherwise terminate the JVM.
        Exit.setExitProcedure((status, message) -> {
            throw new IllegalStateException("the tool exited with status " + status);
        });
        var results = new Results();
        LauncherFactory.create().execute(request, results);
        return results.cases;
    }
}
