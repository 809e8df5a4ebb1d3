import java.io.FileReader;
import java.io.Reader;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.state.Stores;

/**
 * Counts the words of the topic "lines" into "counts", exactly once, until standard input is closed. It writes every intermediate count.
 * Arguments: BOOTSTRAP DIRECTORY PROPERTIES. The last one is the path of a file with client properties, or empty.
 */
public final class WordCount {
    public static void main(String[] args) throws Exception {
        Properties p = new Properties();
        if (!args[2].isEmpty()) {
            try (Reader file = new FileReader(args[2])) {
                p.load(file);
            }
        }
        p.putAll(Map.of("bootstrap.servers", args[0], "application.id", "wordcount", "state.dir", args[1], "processing.guarantee", "exactly_once_v2",
            "statestore.cache.max.bytes", "0", "commit.interval.ms", "1000",
            "session.timeout.ms", "6000", "heartbeat.interval.ms", "1000")); // A stopped instance stays in its group until its session expires.
        StreamsBuilder b = new StreamsBuilder();
        b.stream("lines", Consumed.with(Serdes.String(), Serdes.String()))
            .flatMapValues(line -> List.of(line.split(" ")))
            .groupBy((key, word) -> word, Grouped.with(Serdes.String(), Serdes.String()))
            .count(Materialized.<String, Long>as(Stores.inMemoryKeyValueStore("counts")).withKeySerde(Serdes.String()).withValueSerde(Serdes.Long()))
            .toStream().mapValues(count -> count.toString()).to("counts", Produced.with(Serdes.String(), Serdes.String()));
        KafkaStreams streams = new KafkaStreams(b.build(), p);
        streams.start();
        while (System.in.read() >= 0) { }
        streams.close();
    }
}
