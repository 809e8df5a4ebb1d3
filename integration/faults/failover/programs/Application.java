import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Produces and consumes until its standard input is closed, and prints the partition of each record, and each error.
 * Arguments: OUTPUT_TOPIC PARTITIONS INPUT_TOPIC GROUP TRANSACTIONAL_ID CONFIG=VALUE...
 */
public class Application {
    public static void main(String[] args) throws Exception {
        // The client does a reverse DNS lookup for each SASL connection, and the test's addresses have no names.
        System.setProperty("jdk.net.hosts.file", "/dev/null");
        var configs = new Properties();
        for (String arg : List.of(args).subList(5, args.length)) {
            String[] pair = arg.split("=", 2);
            configs.put(pair[0], pair[1]);
        }
        var producer = new KafkaProducer<>(configs, new StringSerializer(), new StringSerializer());
        configs.put("transactional.id", args[4]);
        var transactional = new KafkaProducer<>(configs, new StringSerializer(), new StringSerializer());
        configs.put("group.id", args[3]);
        var consumer = new KafkaConsumer<>(configs, new StringDeserializer(), new StringDeserializer());
        new Thread(() -> produce(producer, args[0], Integer.parseInt(args[1]))).start();
        new Thread(() -> consume(consumer, args[2])).start();
        new Thread(() -> transact(transactional, args[0], Integer.parseInt(args[1]))).start();
        System.in.readAllBytes();
        Runtime.getRuntime().halt(0);
    }

    static void produce(KafkaProducer<String, String> producer, String topic, int partitions) {
        while (true) {
            for (int partition = 0; partition < partitions; partition++) {
                producer.send(new ProducerRecord<>(topic, partition, null, "record"), (written, error) -> {
                    System.out.println(error == null ? "producer " + written.partition() : "error producer: " + error);
                });
            }
            pause();
        }
    }

    static void transact(KafkaProducer<String, String> producer, String topic, int partitions) {
        producer.initTransactions();
        while (true) {
            producer.beginTransaction();
            try {
                for (int partition = 0; partition < partitions; partition++) {
                    producer.send(new ProducerRecord<>(topic, partition, null, "record"));
                }
                producer.commitTransaction();
                for (int partition = 0; partition < partitions; partition++) {
                    System.out.println("transactions " + partition);
                }
            } catch (KafkaException error) {
                System.out.println("error transactions: " + error);
                producer.abortTransaction();
            }
            pause();
        }
    }

    static void consume(KafkaConsumer<String, String> consumer, String topic) {
        consumer.subscribe(List.of(topic));
        while (true) {
            try {
                consumer.poll(Duration.ofMillis(100)).forEach(record -> System.out.println("consumer " + record.partition()));
            } catch (KafkaException error) {
                System.out.println("error consumer: " + error);
            }
        }
    }

    static void pause() {
        LockSupport.parkNanos(Duration.ofMillis(100).toNanos());
    }
}
