import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Usage: Share.java BOOTSTRAP TOPIC GROUP
 *
 * Consumes a topic as a member of a share group until stdin is closed. It releases every tenth record on its first delivery and accepts the others.
 * It prints the accepted values after the broker has responded to the acknowledgement. If the broker died before it responded, the outcome is unknown
 * and the records might not be redelivered, so their values are printed with the prefix "in doubt: ".
 */
public final class Share {
    public static void main(String[] args) throws Exception {
        Properties p = new Properties();
        p.put("bootstrap.servers", args[0]);
        p.put("group.id", args[2]);
        p.put("share.acknowledgement.mode", "explicit");
        boolean[] ended = {false};
        Thread input = new Thread(() -> {
            try {
                while (System.in.read() >= 0) { }
            } catch (java.io.IOException e) {
                System.err.println(e);
            }
            ended[0] = true;
        });
        input.setDaemon(true);
        input.start();
        try (KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[1]));
            while (!ended[0]) {
                List<String> accepted = new ArrayList<>();
                for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofMillis(200))) {
                    boolean release = r.offset() % 10 == 0 && r.deliveryCount().orElse((short) 1) == 1;
                    consumer.acknowledge(r, release ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT);
                    if (!release) accepted.add(r.value());
                }
                boolean[] committed = {true};
                consumer.commitSync(Duration.ofSeconds(30)).forEach((partition, failure) -> failure.ifPresent(e -> {
                    committed[0] = false;
                    System.err.println(partition + ": " + e);
                }));
                accepted.forEach(value -> System.out.println(committed[0] ? value : "in doubt: " + value));
            }
        }
    }
}
