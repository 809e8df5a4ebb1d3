import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Usage: Members.java BOOTSTRAP TOPIC GROUP COUNT CRASHES [KEY=VALUE...]
 *
 * Runs COUNT consumers that repeatedly join and leave a group until standard input is closed. Each consumer stops without leaving the group at most
 * CRASHES times. Each event is printed as one line: time in microseconds, member, event, partition, and the polled or committed offset.
 */
public final class Members {
    private static volatile boolean ended, joined;

    public static void main(String[] args) throws Exception {
        List<Thread> threads = new ArrayList<>();
        for (int i = 0; i < Integer.parseInt(args[3]); i++) {
            int member = i;
            threads.add(new Thread(() -> runMember(args, member)));
        }
        threads.forEach(Thread::start);
        while (System.in.read() >= 0) { }
        ended = true;
        for (Thread t : threads) t.join();
    }

    private static synchronized void log(String member, String event, int partition, long offset) {
        Instant now = Instant.now();
        System.out.println(now.getEpochSecond() * 1_000_000 + now.getNano() / 1000 + " " + member + " " + event + " " + partition + " " + offset);
    }

    private static void runMember(String[] args, int member) {
        Random random = new Random(member);
        int crashes = Integer.parseInt(args[4]);
        Map<String, Object> configs = new HashMap<>(Map.of("bootstrap.servers", args[0], "group.id", args[2], "group.protocol", "consumer",
                "enable.auto.commit", false, "auto.offset.reset", "earliest", "request.timeout.ms", 5000, "default.api.timeout.ms", 10_000));
        for (int i = 5; i < args.length; i++) configs.put(args[i].split("=")[0], args[i].split("=", 2)[1]);
        for (int life = 0; !ended; life++) {
            String name = "java" + member + "-" + life;
            try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(configs, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of(args[1]), listener(name));
                // On a busy machine, a new JVM needs more than a consumer's lifetime to connect.
                while (!joined && !ended) read(consumer, name);
                for (long until = System.currentTimeMillis() + 3000 + random.nextInt(9000); System.currentTimeMillis() < until && !ended; ) read(consumer, name);
                // One in three consumers stops without leaving the group, as in a crash.
                if (random.nextInt(3) == 0 && crashes-- > 0) {
                    consumer.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.REMAIN_IN_GROUP));
                }
            } catch (KafkaException e) {
                System.err.println(name + " restarts after " + e);
            }
        }
    }

    private static void read(KafkaConsumer<String, String> consumer, String name) {
        ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(100));
        records.forEach(r -> log(name, "polled", r.partition(), r.offset()));
        if (records.isEmpty()) return;
        try {
            consumer.commitSync(records.nextOffsets());
            records.nextOffsets().forEach((p, next) -> log(name, "committed", p.partition(), next.offset()));
        } catch (KafkaException e) {
            System.err.println(name + " cannot commit: " + e);
        }
    }

    private static ConsumerRebalanceListener listener(String name) {
        return new ConsumerRebalanceListener() {
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                partitions.forEach(p -> log(name, "assigned", p.partition(), 0));
                if (!partitions.isEmpty()) joined = true;
            }

            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                partitions.forEach(p -> log(name, "revoked", p.partition(), 0));
            }

            public void onPartitionsLost(Collection<TopicPartition> partitions) {
                partitions.forEach(p -> log(name, "lost", p.partition(), 0));
            }
        };
    }
}
