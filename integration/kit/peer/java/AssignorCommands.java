import com.fasterxml.jackson.databind.JsonNode;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.coordinator.group.api.assignor.ConsumerGroupPartitionAssignor;
import org.apache.kafka.coordinator.group.api.assignor.GroupSpec;
import org.apache.kafka.coordinator.group.api.assignor.MemberAssignment;
import org.apache.kafka.coordinator.group.api.assignor.MemberSubscription;
import org.apache.kafka.coordinator.group.api.assignor.SubscribedTopicDescriber;
import org.apache.kafka.coordinator.group.api.assignor.SubscriptionType;
import org.apache.kafka.coordinator.group.assignor.RangeAssignor;
import org.apache.kafka.coordinator.group.assignor.UniformAssignor;

/** Driver commands for Apache Kafka's server-side assignors. Members, topics and partitions are iterated in the order given in the command. */
final class AssignorCommands {

    /** Runs a command. Returns null if the command is unknown. */
    Object execute(String op, JsonNode c) {
        return op.equals("assign") ? assign(c) : null;
    }

    /** Returns the assignment that "assignor" computes for each of "members", by topic. "counts" holds the partition count of each topic. */
    private static Map<String, Map<String, Set<Integer>>> assign(JsonNode c) {
        ConsumerGroupPartitionAssignor assignor = c.path("assignor").asText().equals("range") ? new RangeAssignor() : new UniformAssignor();
        Map<Uuid, Integer> counts = new HashMap<>();
        c.path("counts").fields().forEachRemaining(e -> counts.put(Uuid.fromString(e.getKey()), e.getValue().asInt()));
        Map<String, Map<String, Set<Integer>>> assigned = new TreeMap<>();
        assignor.assign(new Group(c), new Topics(counts)).members().forEach((id, member) -> {
            Map<String, Set<Integer>> topics = new TreeMap<>();
            member.partitions().forEach((topic, partitions) -> topics.put(topic.toString(), new TreeSet<>(partitions)));
            assigned.put(id, topics);
        });
        return assigned;
    }

    /** Describes the subscribed topics to the assignor. */
    private static final class Topics implements SubscribedTopicDescriber {
        private final Map<Uuid, Integer> counts;

        Topics(Map<Uuid, Integer> counts) {
            this.counts = counts;
        }

        public int numPartitions(Uuid topic) {
            return counts.getOrDefault(topic, -1);
        }

        public Set<String> racksForPartition(Uuid topic, int partition) {
            return Set.of();
        }
    }

    /** A member's subscription and previous assignment. */
    private static final class Member implements MemberSubscription, MemberAssignment {
        private final String instance;
        private final Set<Uuid> topics = new LinkedHashSet<>();
        private final Map<Uuid, Set<Integer>> target = new LinkedHashMap<>();

        Member(JsonNode m) {
            instance = m.path("instance").asText("");
            m.path("topics").forEach(t -> topics.add(Uuid.fromString(t.asText())));
            m.path("target").forEach(t -> {
                Set<Integer> partitions = new LinkedHashSet<>();
                t.path("partitions").forEach(p -> partitions.add(p.asInt()));
                target.put(Uuid.fromString(t.path("id").asText()), partitions);
            });
        }

        public Optional<String> rackId() {
            return Optional.empty();
        }

        public Optional<String> instanceId() {
            return instance.isEmpty() ? Optional.empty() : Optional.of(instance);
        }

        public Set<Uuid> subscribedTopicIds() {
            return topics;
        }

        public Map<Uuid, Set<Integer>> partitions() {
            return Collections.unmodifiableMap(target);
        }
    }

    /** Describes the group to the assignor. Methods that exist only in some releases have no @Override annotation. */
    private static final class Group implements GroupSpec {
        private final Map<String, Member> members = new LinkedHashMap<>();
        private final Map<Uuid, Set<Integer>> taken = new HashMap<>();
        private final boolean alike;

        Group(JsonNode c) {
            alike = c.path("alike").asBoolean();
            c.path("members").forEach(m -> members.put(m.path("id").asText(), new Member(m)));
            members.values().forEach(m -> m.target.forEach((topic, partitions) -> taken.computeIfAbsent(topic, t -> new HashSet<>()).addAll(partitions)));
        }

        public Collection<String> memberIds() {
            return members.keySet();
        }

        public SubscriptionType subscriptionType() {
            return alike ? SubscriptionType.HOMOGENEOUS : SubscriptionType.HETEROGENEOUS;
        }

        public boolean isPartitionAssigned(Uuid topic, int partition) {
            return taken.getOrDefault(topic, Set.of()).contains(partition);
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
}
