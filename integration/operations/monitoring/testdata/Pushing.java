import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Produces to and consumes from the topics orders-0 to orders-9 until standard input is closed. Exactly one record fails. */
public class Pushing {
    public static void main(String[] args) throws Exception {
        var input = new Thread(() -> new java.util.Scanner(System.in).hasNext());
        input.start();
        List<String> topics = IntStream.range(0, 10).mapToObj(i -> "orders-" + i).toList();
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", args[0], "client.id", "java-producer"),
                 new StringSerializer(), new StringSerializer());
             var consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", args[0], "client.id", "java-consumer", "group.id", "java"),
                 new StringDeserializer(), new StringDeserializer())) {
            producer.send(new ProducerRecord<>(topics.get(0), "x".repeat(2 << 20))); // This record exceeds max.request.size.
            consumer.subscribe(topics);
            while (input.isAlive()) {
                topics.forEach(topic -> producer.send(new ProducerRecord<>(topic, "an order")));
                consumer.poll(Duration.ofMillis(100));
                Thread.sleep(100);
            }
        }
    }
}
