import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Driver commands for transactions with the Java producer. */
final class TransactionCommands {

    /** Runs a command. Returns null if the command is unknown. */
    Object execute(String op, JsonNode c) {
        return op.equals("copy") ? copy(c) : null;
    }

    /**
     * Copies "count" records from "topic" to "to" as a member of "group". Each transaction of "transactionalId" writes some records and their offsets.
     * Every third transaction is aborted and retried. A failed transaction is also aborted, as the producer's documentation recommends.
     */
    private static Map<String, Integer> copy(JsonNode c) {
        String servers = AdminCommands.text(c, "bootstrap");
        Map<String, Object> writes = Map.of("bootstrap.servers", servers, "transactional.id", AdminCommands.text(c, "transactionalId"));
        Map<String, Object> reads = Map.of("bootstrap.servers", servers, "group.id", AdminCommands.text(c, "group"), "isolation.level", "read_committed",
            "auto.offset.reset", "earliest", "enable.auto.commit", "false", "max.poll.records", "7");
        long deadline = System.nanoTime() + Duration.ofMillis(c.path("timeoutMs").asLong(120_000)).toNanos();
        int copied = 0, aborted = 0, failed = 0;
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(writes, new StringSerializer(), new StringSerializer());
             KafkaConsumer<String, String> consumer = new KafkaConsumer<>(reads, new StringDeserializer(), new StringDeserializer())) {
            producer.initTransactions();
            consumer.subscribe(List.of(AdminCommands.text(c, "topic")));
            for (int n = 1; copied < c.path("count").asInt(1); ) {
                if (System.nanoTime() > deadline) throw new IllegalStateException("copied " + copied + " records in time, " + failed + " transactions failed");
                ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(100));
                if (records.isEmpty()) continue;
                try {
                    producer.beginTransaction();
                    for (ConsumerRecord<String, String> r : records) producer.send(new ProducerRecord<>(AdminCommands.text(c, "to"), r.key(), r.value()));
                    producer.sendOffsetsToTransaction(positions(consumer, records), consumer.groupMetadata());
                    if (n++ % 3 != 0) {
                        producer.commitTransaction();
                        copied += records.count();
                        continue;
                    }
                    aborted++;
                } catch (ProducerFencedException e) {
                    throw e; // unexpected, because no other producer uses the transactional ID
                } catch (KafkaException e) {
                    failed++;
                }
                producer.abortTransaction();
                rewind(consumer);
            }
        }
        return Map.of("copied", copied, "aborted", aborted, "failed", failed);
    }

    private static Map<TopicPartition, OffsetAndMetadata> positions(KafkaConsumer<String, String> consumer, ConsumerRecords<String, String> records) {
        Map<TopicPartition, OffsetAndMetadata> positions = new HashMap<>();
        for (TopicPartition tp : records.partitions()) positions.put(tp, new OffsetAndMetadata(consumer.position(tp)));
        return positions;
    }

    /** Seeks back to the committed offsets, so that uncommitted records are consumed again. */
    private static void rewind(KafkaConsumer<String, String> consumer) {
        Map<TopicPartition, OffsetAndMetadata> committed = consumer.committed(consumer.assignment());
        for (TopicPartition tp : consumer.assignment()) {
            OffsetAndMetadata at = committed.get(tp);
            if (at == null) consumer.seekToBeginning(List.of(tp));
            else consumer.seek(tp, at);
        }
    }
}
