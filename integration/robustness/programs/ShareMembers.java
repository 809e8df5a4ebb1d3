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
 * Members of a share group that come and go: ShareMembers.java BOOTSTRAP TOPIC GROUP COUNT [KEY=VALUE...], until the input ends. The first letter of a record says what becomes
 * of it: a(ccept), r(elease when it comes for the first time), x (release always), j (reject), n (renew, then accept). For each delivery that is over there is a line:
 * member, partition, offset, count of deliveries, answer, and the microseconds when it was polled and confirmed; the last is 0 if it was not. It says "begun" when a member is ready to poll.
 */
public final class ShareMembers {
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

    private static long now() {
        Instant now = Instant.now();
        return now.getEpochSecond() * 1_000_000 + now.getNano() / 1000;
    }

    private static void live(String[] args, int member) {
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
                // What it has now it leaves to others.
                long polled = now();
                for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofMillis(100))) say(name, r, "silence", polled, 0);
            } catch (KafkaException e) {
                System.err.println(name + " begins anew after " + e);
            }
        }
    }

    /** Polls once, and answers. Renewed records come again with the next poll; they are here since they were first polled. */
    private static void read(KafkaShareConsumer<String, String> consumer, String name, Map<String, Long> renewed) {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        consumer.poll(Duration.ofMillis(100)).forEach(records::add);
        if (records.isEmpty()) return;
        long polled = now();
        Map<ConsumerRecord<String, String>, AcknowledgeType> answers = new HashMap<>();
        for (ConsumerRecord<String, String> r : records) {
            AcknowledgeType answer = answer(r, renewed.containsKey(delivery(r)));
            answers.put(r, answer);
            consumer.acknowledge(r, answer);
        }
        Map<TopicIdPartition, Optional<KafkaException>> results;
        try {
            results = consumer.commitSync(Duration.ofSeconds(10));
        } catch (KafkaException e) {
            System.err.println(name + " cannot commit: " + e);
            results = Map.of();
        }
        Map<Integer, Boolean> taken = new HashMap<>();
        results.forEach((partition, failure) -> taken.put(partition.partition(), failure.isEmpty()));
        long confirmed = now();
        for (ConsumerRecord<String, String> r : records) {
            boolean ok = taken.getOrDefault(r.partition(), false);
            Long first = renewed.remove(delivery(r));
            if (answers.get(r) != AcknowledgeType.RENEW) say(name, r, answers.get(r).toString(), first == null ? polled : first, ok ? confirmed : 0);
            else if (ok) renewed.put(delivery(r), polled);
        }
    }

    private static String delivery(ConsumerRecord<String, String> r) {
        return r.partition() + " " + r.offset() + " " + r.deliveryCount().orElse((short) 0);
    }

    private static AcknowledgeType answer(ConsumerRecord<String, String> r, boolean renewed) {
        switch (r.value().charAt(0)) {
            case 'r': return r.deliveryCount().orElse((short) 0) == 1 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
            case 'x': return AcknowledgeType.RELEASE;
            case 'j': return AcknowledgeType.REJECT;
            case 'n': return renewed ? AcknowledgeType.ACCEPT : AcknowledgeType.RENEW;
            default: return AcknowledgeType.ACCEPT;
        }
    }

    private static synchronized void say(String member, ConsumerRecord<String, String> r, String answer, long polled, long confirmed) {
        System.out.println(member + " " + delivery(r) + " " + answer + " " + polled + " " + confirmed);
    }
}
