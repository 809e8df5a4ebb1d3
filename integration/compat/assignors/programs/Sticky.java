import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.apache.kafka.coordinator.group.api.streams.assignor.AssignmentConfigs;
import org.apache.kafka.coordinator.group.api.streams.assignor.TopologyDescriber;
import org.apache.kafka.coordinator.group.streams.assignor.GroupSpecImpl;
import org.apache.kafka.coordinator.group.streams.assignor.MemberMetadataAndStateImpl;
import org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor;

/**
 * Runs Apache Kafka's streams group assignor. Reads one group per line from stdin and writes one assignment per line to stdout.
 * A task is written as "subtopology_partition".
 */
public final class Sticky {
    private record Configs(int numStandbyReplicas, List<String> rackAwareAssignmentTags) implements AssignmentConfigs { }

    /** The subtopologies in order, with their partition counts and whether they are stateful. */
    private record Topology(List<String> subtopologies, Map<String, Integer> partitions, Set<String> stateful) implements TopologyDescriber {
        public int maxNumInputPartitions(String id) {
            return partitions.get(id);
        }

        public boolean isStateful(String id) {
            return stateful.contains(id);
        }
    }

    public static void main(String[] args) throws Exception {
        ObjectMapper json = new ObjectMapper();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; ) {
            System.out.println(json.writeValueAsString(assign(json.readTree(line))));
        }
    }

    private static Map<String, List<Set<String>>> assign(JsonNode c) {
        Topology topology = new Topology(new ArrayList<>(), new HashMap<>(), new HashSet<>());
        c.path("work").forEach(w -> {
            String id = w.path("Subtopology").asText();
            topology.subtopologies.add(id);
            topology.partitions.put(id, w.path("Tasks").asInt());
            if (w.path("Stateful").asBoolean()) topology.stateful.add(id);
        });
        Map<String, MemberMetadataAndStateImpl> members = new HashMap<>(); // the same map type as in the coordinator
        c.path("members").forEach(m -> {
            Map<String, Map<Integer, Long>> offsets = new HashMap<>();
            m.path("offsets").fields().forEachRemaining(e -> {
                String[] task = e.getKey().split("_");
                offsets.computeIfAbsent(task[0], s -> new HashMap<>()).put(Integer.parseInt(task[1]), e.getValue().asLong());
            });
            members.put(m.path("id").asText(), new MemberMetadataAndStateImpl(Optional.empty(), Optional.empty(), m.path("process").asText(), Map.of(),
                tasks(m.path("active")), tasks(m.path("standby")), Map.of(), offsets, Map.of()));
        });
        Map<String, List<Set<String>>> assigned = new TreeMap<>();
        new StickyTaskAssignor().assign(new GroupSpecImpl(members, new Configs(c.path("standbys").asInt(), List.of())), topology).members()
            .forEach((id, m) -> assigned.put(id, List.of(names(m.activeTasks()), names(m.standbyTasks()))));
        return assigned;
    }

    private static Map<String, Set<Integer>> tasks(JsonNode list) {
        Map<String, Set<Integer>> tasks = new HashMap<>();
        list.forEach(t -> {
            String[] task = t.asText().split("_");
            tasks.computeIfAbsent(task[0], s -> new HashSet<>()).add(Integer.parseInt(task[1]));
        });
        return tasks;
    }

    private static Set<String> names(Map<String, Set<Integer>> tasks) {
        Set<String> names = new TreeSet<>();
        tasks.forEach((subtopology, partitions) -> partitions.forEach(p -> names.add(subtopology + "_" + p)));
        return names;
    }
}
