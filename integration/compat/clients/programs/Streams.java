import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.state.Stores;

/**
 * Usage: Streams.java BOOTSTRAP IN OUT DIRECTORY PROTOCOL [KEY=VALUE...]
 *
 * A Kafka Streams application that counts the records of topic IN by key and writes each updated count to topic OUT. It runs until stdin is closed.
 */
public final class Streams {
    public static void main(String[] args) throws Exception {
        Properties p = new Properties();
        p.putAll(Map.of("application.id", "counts", "bootstrap.servers", args[0], "state.dir", args[3], "processing.guarantee", "exactly_once_v2",
            "commit.interval.ms", "100", "statestore.cache.max.bytes", "0", "replication.factor", "1", "group.protocol", args[4]));
        for (int i = 5; i < args.length; i++) p.put(args[i].split("=")[0], args[i].split("=", 2)[1]);
        StreamsBuilder b = new StreamsBuilder();
        b.stream(args[1], Consumed.with(Serdes.String(), Serdes.String()))
            .groupByKey(Grouped.with(Serdes.String(), Serdes.String()))
            .count(Materialized.<String, Long>as(Stores.inMemoryKeyValueStore("counts")).withKeySerde(Serdes.String()).withValueSerde(Serdes.Long()))
            .toStream().mapValues(n -> Long.toString(n)).to(args[2], Produced.with(Serdes.String(), Serdes.String()));
        KafkaStreams streams = new KafkaStreams(b.build(), p);
        streams.setUncaughtExceptionHandler(e -> {
            e.printStackTrace();
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        streams.start();
        while (System.in.read() >= 0) { }
        streams.close();
    }
}
