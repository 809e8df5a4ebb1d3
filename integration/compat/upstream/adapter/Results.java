package kvorum;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.utils.Utils;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/** Collects the results of one test method, which has one case for each of its cluster configurations. */
final class Results implements TestExecutionListener {
    /** The failure is a stack trace or the reason for skipping the case. It is empty if the case passed. */
    public record Case(String name, String failure) {}

    final List<Case> cases = new ArrayList<>();
    private final Map<String, Integer> counts = new HashMap<>();

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        cases.add(new Case(name(test), "skipped: " + reason));
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        if (result.getStatus() != TestExecutionResult.Status.SUCCESSFUL) {
            cases.add(new Case(name(test), result.getThrowable().map(Utils::stackTrace).orElse(result.toString())));
        } else if (test.isTest()) {
            cases.add(new Case(name(test), ""));
        }
    }

    /** Numbers the cases of each topology separately, because the order of the topologies can differ between JVMs. */
    private String name(TestIdentifier test) {
        if (!test.isTest()) {
            return "setup";
        }
        String topology = test.getDisplayName().contains("Type=Raft-Combined") ? "combined" : "isolated";
        return topology + "-" + counts.merge(topology, 1, Integer::sum);
    }
}
