import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.coordinator.group.api.assignor.GroupSpec;
import org.apache.kafka.coordinator.group.api.assignor.MemberAssignment;
import org.apache.kafka.coordinator.group.api.assignor.MemberSubscription;
import org.apache.kafka.coordinator.group.api.assignor.SubscribedTopicDescriber;
import org.apache.kafka.coordinator.group.api.assignor.SubscriptionType;
import org.apache.kafka.coordinator.group.assignor.SimpleAssignor;

/** Runs Apache Kafka's share group assignor. Reads one group per line from stdin and writes one assignment per line to stdout. */
public final class Simple {
    private record Member(Set<Uuid> subscribedTopicIds, Map<Uuid, Set<Integer>> partitions) implements MemberSubscription, MemberAssignment {
        public Optional<String> rackId() {
            return Optional.empty();
        }

        public Optional<String> instanceId() {
            return Optional.empty();
        }
    }

    private record Group(Map<String, Member> members, SubscriptionType subscriptionType) implements GroupSpec {
        public Collection<String> memberIds() {
            return members.keySet();
        }

        public boolean isPartitionAssigned(Uuid topic, int partition) {
            return members.values().stream().anyMatch(m -> m.partitions.getOrDefault(topic, Set.of()).contains(partition));
        }

        public boolean isPartitionAssignable(Uuid topic, int partition) {
            return true;
        }

        public MemberSubscription memberSubscription(String id) {
            return members.get(id);
        }

        public MemberAssignment memberAssignment(String id) {
            return members.get(id);
        }
    }

    private record Topics(Map<Uuid, Integer> counts) implements SubscribedTopicDescriber {
        public int numPartitions(Uuid topic) {
            return counts.getOrDefault(topic, -1);
        }

        public Set<String> racksForPartition(Uuid topic, int partition) {
            return Set.of();
        }
    }

    public static void main(String[] args) throws Exception {
        ObjectMapper json = new ObjectMapper();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; ) {
            System.out.println(json.writeValueAsString(assign(json.readTree(line))));
        }
    }

    private static Map<String, Map<String, Set<Integer>>> assign(JsonNode c) {
        Topics topics = new Topics(new HashMap<>());
        c.path("counts").fields().forEachRemaining(e -> topics.counts.put(Uuid.fromString(e.getKey()), e.getValue().asInt()));
        Group group = new Group(new LinkedHashMap<>(),
            c.path("alike").asBoolean() ? SubscriptionType.HOMOGENEOUS : SubscriptionType.HETEROGENEOUS);
        c.path("members").forEach(m -> {
            Member member = new Member(new LinkedHashSet<>(), new LinkedHashMap<>());
            m.path("topics").forEach(t -> member.subscribedTopicIds.add(Uuid.fromString(t.asText())));
            m.path("target").forEach(t -> {
                Set<Integer> partitions = new LinkedHashSet<>();
                t.path("partitions").forEach(p -> partitions.add(p.asInt()));
                member.partitions.put(Uuid.fromString(t.path("id").asText()), partitions);
            });
            group.members.put(m.path("id").asText(), member);
        });
        Map<String, Map<String, Set<Integer>>> assigned = new TreeMap<>();
        new SimpleAssignor().assign(group, topics).members().forEach((id, member) -> {
            Map<String, Set<Integer>> of = new TreeMap<>();
            member.partitions().forEach((topic, partitions) -> {
                if (!partitions.isEmpty()) of.put(topic.toString(), new TreeSet<>(partitions));
            });
            assigned.put(id, of);
        });
        return assigned;
    }
}
