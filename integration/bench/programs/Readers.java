import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Adds and removes members of a KIP-848 consumer group. Arguments: BOOTSTRAP TOPIC GROUP MEMBERS PARTITIONS CHANGES. For each change, it prints the
 * kind of change and the milliseconds until every partition had an owner and every consumer had its share.
 */
public final class Readers {
    private static final Map<TopicPartition, Reader> owners = new ConcurrentHashMap<>();

    private static final class Reader extends Thread implements ConsumerRebalanceListener {
        private final KafkaConsumer<byte[], byte[]> consumer;
        private volatile boolean ends;
        private int owned; // guarded by Readers.class

        Reader(String bootstrap, String topic, String group) {
            Properties p = new Properties();
            p.put("bootstrap.servers", bootstrap);
            p.put("group.id", group);
            p.put("group.protocol", "consumer");
            consumer = new KafkaConsumer<>(p, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            consumer.subscribe(List.of(topic), this);
        }

        @Override public void run() {
            while (!ends) consumer.poll(Duration.ofMillis(100));
            consumer.close();
        }

        @Override public void onPartitionsAssigned(Collection<TopicPartition> got) { change(got, this, null); }
        @Override public void onPartitionsRevoked(Collection<TopicPartition> lost) { change(lost, null, this); }
        @Override public void onPartitionsLost(Collection<TopicPartition> lost) { change(lost, null, this); }
    }

    private static void change(Collection<TopicPartition> partitions, Reader to, Reader from) {
        synchronized (Readers.class) {
            for (TopicPartition p : partitions) {
                if (to != null) owners.put(p, to);
                else owners.remove(p, from);
            }
            if (to != null) to.owned += partitions.size();
            else from.owned -= partitions.size();
            Readers.class.notifyAll();
        }
    }

    /** Waits until every partition has an owner and every consumer has its share. Returns the milliseconds elapsed from since. */
    private static long settle(List<Reader> readers, int partitions, long since) throws InterruptedException {
        synchronized (Readers.class) {
            int least = partitions / readers.size();
            while (owners.size() < partitions || readers.stream().anyMatch(r -> r.owned < least)) Readers.class.wait();
            return (System.nanoTime() - since) / 1_000_000;
        }
    }

    public static void main(String[] args) throws Exception {
        int members = Integer.parseInt(args[3]), partitions = Integer.parseInt(args[4]);
        List<Reader> readers = new ArrayList<>();
        long began = System.nanoTime();
        for (int i = 1; i < members; i++) {
            readers.add(new Reader(args[0], args[1], args[2]));
            readers.get(i - 1).start();
        }
        System.out.println("began " + settle(readers, partitions, began));
        for (int i = 0; i < Integer.parseInt(args[5]); i++) {
            Thread.sleep(2000 + (long) (Math.random() * 5000)); // keep the change out of phase with the heartbeats
            began = System.nanoTime();
            Reader last = new Reader(args[0], args[1], args[2]);
            readers.add(last);
            last.start();
            System.out.println("joined " + settle(readers, partitions, began));
            Thread.sleep(2000 + (long) (Math.random() * 5000));
            began = System.nanoTime();
            last.ends = true;
            readers.remove(last);
            last.join();
            System.out.println("left " + settle(readers, partitions, began));
        }
        for (Reader r : readers) r.ends = true;
        for (Reader r : readers) r.join();
        System.out.println("end");
    }
}
