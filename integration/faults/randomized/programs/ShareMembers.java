import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Usage: ShareMembers.java BOOTSTRAP TOPIC GROUP COUNT [KEY=VALUE...]
 *
 * Runs COUNT share consumers that repeatedly join and leave a share group until standard input is closed. The first letter of a record's value selects
 * its acknowledgement: a (accept), r (release the first delivery, then accept), x (always release), j (reject), n (renew, then accept).
 *
 * Each finished delivery is printed as one line: member, partition, offset, delivery count, acknowledgement, and the times in microseconds at which the
 * record was polled and the acknowledgement was confirmed. The last field is 0 if it was not confirmed. A member prints "begun" when it is ready to poll.
 */
public final class ShareMembers {
    private static volatile boolean ended;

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

    private static long now() {
        Instant now = Instant.now();
        return now.getEpochSecond() * 1_000_000 + now.getNano() / 1000;
    }

    private static void runMember(String[] args, int member) {
        Random random = new Random(member);
        Map<String, Object> configs = new HashMap<>(Map.of("bootstrap.servers", args[0], "group.id", args[2],
                "share.acknowledgement.mode", "explicit", "share.acquire.mode", member % 2 == 0 ? "batch_optimized" : "record_limit", "max.poll.records", 100,
                "request.timeout.ms", 5000, "default.api.timeout.ms", 10_000));
        for (int i = 4; i < args.length; i++) configs.put(args[i].split("=")[0], args[i].split("=", 2)[1]);
        for (int life = 0; !ended; life++) {
            String name = "java" + member + "-" + life;
            try (KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(configs, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of(args[1]));
                System.out.println("begun");
                Map<String, Long> renewed = new HashMap<>();
                for (long until = System.currentTimeMillis() + 3000 + random.nextInt(9000); System.currentTimeMillis() < until && !ended; ) read(consumer, name, renewed);
                // Leave the last acquired records unacknowledged for other members.
                long polled = now();
                for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofMillis(100))) log(name, r, "silence", polled, 0);
            } catch (KafkaException e) {
                System.err.println(name + " restarts after " + e);
            }
        }
    }

    /** Polls once and acknowledges the records. The next poll returns renewed records again, so renewed keeps the time of their first poll. */
    private static void read(KafkaShareConsumer<String, String> consumer, String name, Map<String, Long> renewed) {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        consumer.poll(Duration.ofMillis(100)).forEach(records::add);
        if (records.isEmpty()) return;
        long polled = now();
        Map<ConsumerRecord<String, String>, AcknowledgeType> acks = new HashMap<>();
        for (ConsumerRecord<String, String> r : records) {
            AcknowledgeType ack = ackType(r, renewed.containsKey(delivery(r)));
            acks.put(r, ack);
            consumer.acknowledge(r, ack);
        }
        Map<TopicIdPartition, Optional<KafkaException>> results;
        try {
            results = consumer.commitSync(Duration.ofSeconds(10));
        } catch (KafkaException e) {
            System.err.println(name + " cannot commit: " + e);
            results = Map.of();
        }
        Map<Integer, Boolean> accepted = new HashMap<>();
        results.forEach((partition, failure) -> accepted.put(partition.partition(), failure.isEmpty()));
        long confirmed = now();
        for (ConsumerRecord<String, String> r : records) {
            boolean ok = accepted.getOrDefault(r.partition(), false);
            Long first = renewed.remove(delivery(r));
            if (acks.get(r) != AcknowledgeType.RENEW) log(name, r, acks.get(r).toString(), first == null ? polled : first, ok ? confirmed : 0);
            else if (ok) renewed.put(delivery(r), polled);
        }
    }

    private static String delivery(ConsumerRecord<String, String> r) {
        return r.partition() + " " + r.offset() + " " + r.deliveryCount().orElse((short) 0);
    }

    private static AcknowledgeType ackType(ConsumerRecord<String, String> r, boolean renewed) {
        switch (r.value().charAt(0)) {
            case 'r': return r.deliveryCount().orElse((short) 0) == 1 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
            case 'x': return AcknowledgeType.RELEASE;
            case 'j': return AcknowledgeType.REJECT;
            case 'n': return renewed ? AcknowledgeType.ACCEPT : AcknowledgeType.RENEW;
            default: return AcknowledgeType.ACCEPT;
        }
    }

    private static synchronized void log(String member, ConsumerRecord<String, String> r, String ack, long polled, long confirmed) {
        System.out.println(member + " " + delivery(r) + " " + ack + " " + polled + " " + confirmed);
    }
}
