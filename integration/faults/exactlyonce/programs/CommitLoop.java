import java.lang.reflect.Field;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.internals.Sender;
import org.apache.kafka.clients.producer.internals.TransactionManager;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs transactions of one record each. Reads "BOOTSTRAP TOPIC MODE PRODUCERS TRANSACTIONS_PER_PRODUCER" from standard input, and prints
 * "EXCEPTION sent=BOOLEAN" for each failed commit, where sent reports whether the client had put the record into a Produce request.
 *
 * The modes are "plain" (begin, send, commit), "flush" (begin, send, flush, commit) and "race" (plain, with the thread schedule of forceRace).
 */
public class CommitLoop {
    public static void main(String[] args) throws Exception {
        Scanner in = new Scanner(System.in);
        String bootstrap = in.next(), topic = in.next(), mode = in.next();
        int producers = in.nextInt(), transactions = in.nextInt();
        List<Callable<Void>> loops = new ArrayList<>();
        for (int i = 0; i < producers; i++) {
            String id = topic + "-" + i;
            loops.add(() -> {
                for (int left = transactions; left > 0; ) {
                    left -= runUntilFailure(bootstrap, topic, id, mode, left);
                }
                return null;
            });
        }
        var pool = Executors.newFixedThreadPool(producers);
        List<Future<Void>> results = pool.invokeAll(loops);
        pool.shutdown();
        for (Future<Void> result : results) {
            result.get();
        }
    }

    /** Returns the number of transactions attempted. INVALID_TXN_STATE is fatal, so the caller continues with a new producer. */
    static int runUntilFailure(String bootstrap, String topic, String id, String mode, int transactions) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "transactional.id", id);
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        try {
            producer.initTransactions();
            producer.partitionsFor(topic);
            var sent = producer.metrics().values().stream()
                .filter(m -> m.metricName().name().equals("record-send-total") && m.metricName().group().equals("producer-metrics")).findAny().orElseThrow();
            var record = new ProducerRecord<>(topic, id, "value");
            for (int n = 1; n <= transactions; n++) {
                Object sentBefore = sent.metricValue();
                try {
                    producer.beginTransaction();
                    if (mode.equals("race")) {
                        forceRace(producer, record);
                    } else {
                        producer.send(record);
                    }
                    if (mode.equals("flush")) {
                        producer.flush();
                    }
                    producer.commitTransaction();
                } catch (KafkaException e) {
                    System.out.println(e.getClass().getSimpleName() + " sent=" + !sent.metricValue().equals(sentBefore));
                    return n;
                }
            }
            return transactions;
        } finally {
            producer.close(Duration.ZERO);
        }
    }

    /**
     * The sender thread calls transactionManager.nextRequest(accumulator.hasIncomplete()). This method uses the client's own monitors to delay that
     * thread between the two calls, as preemption would, while the application sends a record and starts to commit.
     */
    static void forceRace(KafkaProducer<String, String> producer, ProducerRecord<String, String> record) throws Exception {
        var manager = (TransactionManager) field(producer, "transactionManager");
        var sender = (Sender) field(producer, "sender");
        var senderThread = (Thread) field(producer, "ioThread");
        Object incomplete = field(field(field(producer, "accumulator"), "incomplete"), "incomplete");
        Thread application = new Thread(() -> {
            synchronized (manager) {
                awaitIn(senderThread, "nextRequest", sender);
                producer.send(record);
                manager.beginCommit(); // commitTransaction waits for the result of this call
            }
        });
        synchronized (incomplete) {
            awaitIn(senderThread, "hasIncomplete", sender);
            application.start();
            awaitIn(application, "awaitIn", sender);
        }
        application.join();
    }

    static void awaitIn(Thread thread, String method, Sender sender) {
        while (Arrays.stream(thread.getStackTrace()).noneMatch(frame -> frame.getMethodName().equals(method))) {
            sender.wakeup();
            LockSupport.parkNanos(1_000_000);
        }
    }

    static Object field(Object object, String name) throws ReflectiveOperationException {
        Field field = object.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return field.get(object);
    }
}
