import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

// Follow BOOTSTRAP GROUP TOPIC... consumes in GROUP and prints "TOPIC OFFSET VALUE" for each record, until standard input is closed.
public class Follow {
    public static void main(String[] args) {
        Thread input = new Thread(() -> new Scanner(System.in).hasNext());
        input.setDaemon(true);
        input.start();
        Map<String, Object> config = Map.of("bootstrap.servers", args[0], "group.id", args[1], "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args).subList(2, args.length));
            while (input.isAlive()) {
                consumer.poll(Duration.ofSeconds(1)).forEach(r -> System.out.println(r.topic() + " " + r.offset() + " " + r.value()));
            }
        }
    }
}
