import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Produces and consumes until its standard input is closed, and prints the partition of each record.
 * Arguments: OUTPUT_TOPIC PARTITIONS INPUT_TOPIC GROUP CONFIG=VALUE...
 */
public class Application {
    public static void main(String[] args) throws Exception {
        // The client does a reverse DNS lookup for each SASL connection, and the test's addresses have no names.
        System.setProperty("jdk.net.hosts.file", "/dev/null");
        var configs = new Properties();
        for (String arg : List.of(args).subList(4, args.length)) {
            String[] pair = arg.split("=", 2);
            configs.put(pair[0], pair[1]);
        }
        var producer = new KafkaProducer<>(configs, new StringSerializer(), new StringSerializer());
        configs.put("group.id", args[3]);
        var consumer = new KafkaConsumer<>(configs, new StringDeserializer(), new StringDeserializer());
        new Thread(() -> produce(producer, args[0], Integer.parseInt(args[1]))).start();
        new Thread(() -> consume(consumer, args[2])).start();
        System.in.readAllBytes();
        Runtime.getRuntime().halt(0);
    }

    static void produce(KafkaProducer<String, String> producer, String topic, int partitions) {
        while (true) {
            for (int partition = 0; partition < partitions; partition++) {
                producer.send(new ProducerRecord<>(topic, partition, null, "record"), (written, error) -> {
                    if (error == null) {
                        System.out.println("producer " + written.partition());
                    }
                });
            }
            try {
                Thread.sleep(100);
            } catch (InterruptedException e) {
                return;
            }
        }
    }

    static void consume(KafkaConsumer<String, String> consumer, String topic) {
        consumer.subscribe(List.of(topic));
        while (true) {
            consumer.poll(Duration.ofMillis(100)).forEach(record -> System.out.println("consumer " + record.partition()));
        }
    }
}
