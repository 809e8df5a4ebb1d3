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
 * Consumers that come and go: Members.java BOOTSTRAP TOPIC GROUP COUNT CRASHES [KEY=VALUE...], until the input ends. Each consumer stops without leaving
 * the group at most CRASHES times. It prints what happens to them, a line each:
 * microseconds, member, what, partition, and the offset of what was polled or is next.
 */
public final class Members {
    private static volatile boolean ended;

    public static void main(String[] args) throws Exception {
        List<Thread> threads = new ArrayList<>();
        for (int i = 0; i < Integer.parseInt(args[3]); i++) {
            int member = i;
            threads.add(new Thread(() -> live(args, member)));
        }
        threads.forEach(Thread::start);
        while (System.in.read() >= 0) { }
        ended = true;
        for (Thread t : threads) t.join();
    }

    private static synchronized void say(String member, String what, int partition, long offset) {
        Instant now = Instant.now();
        System.out.println(now.getEpochSecond() * 1_000_000 + now.getNano() / 1000 + " " + member + " " + what + " " + partition + " " + offset);
    }

    private static void live(String[] args, int member) {
        Random random = new Random(member);
        int crashes = Integer.parseInt(args[4]);
        Map<String, Object> configs = new HashMap<>(Map.of("bootstrap.servers", args[0], "group.id", args[2], "group.protocol", "consumer",
                "enable.auto.commit", false, "auto.offset.reset", "earliest", "request.timeout.ms", 5000, "default.api.timeout.ms", 10_000));
        for (int i = 5; i < args.length; i++) configs.put(args[i].split("=")[0], args[i].split("=", 2)[1]);
        for (int life = 0; !ended; life++) {
            String name = "java" + member + "-" + life;
            try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(configs, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of(args[1]), listener(name));
                for (long until = System.currentTimeMillis() + 3000 + random.nextInt(9000); System.currentTimeMillis() < until && !ended; ) read(consumer, name);
                // One of three dies without a word.
                if (random.nextInt(3) == 0 && crashes-- > 0) {
                    consumer.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.REMAIN_IN_GROUP));
                }
            } catch (KafkaException e) {
                System.err.println(name + " begins anew after " + e);
            }
        }
    }

    private static void read(KafkaConsumer<String, String> consumer, String name) {
        ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(100));
        records.forEach(r -> say(name, "polled", r.partition(), r.offset()));
        if (records.isEmpty()) return;
        try {
            consumer.commitSync(records.nextOffsets());
            records.nextOffsets().forEach((p, next) -> say(name, "committed", p.partition(), next.offset()));
        } catch (KafkaException e) {
            System.err.println(name + " cannot commit: " + e);
        }
    }

    private static ConsumerRebalanceListener listener(String name) {
        return new ConsumerRebalanceListener() {
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                partitions.forEach(p -> say(name, "assigned", p.partition(), 0));
            }

            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                partitions.forEach(p -> say(name, "revoked", p.partition(), 0));
            }

            public void onPartitionsLost(Collection<TopicPartition> partitions) {
                partitions.forEach(p -> say(name, "lost", p.partition(), 0));
            }
        };
    }
}
