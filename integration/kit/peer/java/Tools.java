import com.fasterxml.jackson.databind.JsonNode;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.kafka.common.utils.Exit;

/** Runs the main method of an Apache Kafka command line tool and captures its output and exit status. */
final class Tools {
    private Integer exitCode;
    private volatile Runnable onExit; // set while a tool runs
    private final List<Runnable> hooks = new CopyOnWriteArrayList<>(); // the tool's shutdown hooks, which close clients and print final output

    /** Thrown to stop a tool at the point where it would have exited the JVM. */
    @SuppressWarnings("serial")
    private static final class Ended extends Error {
        private static final String MESSAGE = "the tool has ended";
        Ended() { super(MESSAGE, null, false, false); }

        /** Removes the text that a tool prints if it catches this error while exiting. */
        static String removed(String text) {
            return text.replace(Ended.class.getName() + ": " + MESSAGE + "\n", "").replace(MESSAGE + "\n", "");
        }
    }

    Tools() {
        org.slf4j.LoggerFactory.getLogger(Tools.class); // binds logging to the JVM's real stderr before it is redirected for a tool
        Exit.setExitProcedure(this::exit);
        Exit.setHaltProcedure(this::exit);
        Exit.setShutdownHookAdder((name, hook) -> hooks.add(hook));
        // Some tools call System.exit directly if they cannot parse their arguments. This hook prints their captured output in that case.
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            Runnable words = onExit;
            if (words != null) words.run();
        }));
    }

    private void exit(int code, String message) {
        if (exitCode == null) { // a tool may catch Ended and exit again; a shell would have seen the first status
            exitCode = code;
            if (message != null) System.err.println(message);
        }
        throw new Ended();
    }

    private Object invoke(Method main, String[] args) {
        try {
            main.invoke(null, (Object) args);
        } catch (InvocationTargetException e) {
            if (!(e.getCause() instanceof Ended) && exitCode == null) {
                e.getCause().printStackTrace();
                exitCode = 1;
            }
        } catch (IllegalAccessException e) {
            throw new IllegalStateException(e);
        }
        hooks.forEach(Runnable::run);
        return null;
    }

    synchronized Object run(JsonNode c) throws Exception {
        PrintStream out = System.out, err = System.err;
        InputStream in = System.in;
        ByteArrayOutputStream outBytes = new ByteArrayOutputStream(), errBytes = new ByteArrayOutputStream();
        String[] args = Driver.JSON.convertValue(c.get("args"), String[].class);
        exitCode = null;
        hooks.clear();
        onExit = () -> err.println("a tool ended the JVM: " + String.join(" ", args) + "\n" + outBytes + errBytes);
        System.setOut(new PrintStream(outBytes, true, StandardCharsets.UTF_8));
        System.setErr(new PrintStream(errBytes, true, StandardCharsets.UTF_8));
        System.setIn(new ByteArrayInputStream(c.path("stdin").asText("").getBytes(StandardCharsets.UTF_8)));
        try {
            Method main = Class.forName(c.get("class").asText()).getMethod("main", String[].class);
            // Scala caches System.out on first use, so the output of tools written in Scala must be redirected separately.
            scala.Console.withOut(System.out, () -> scala.Console.withErr(System.err, () -> invoke(main, args)));
        } finally {
            onExit = null;
            System.out.flush();
            System.err.flush();
            System.setOut(out);
            System.setErr(err);
            System.setIn(in);
        }
        Map<String, Object> result = new LinkedHashMap<>();
        result.put("stdout", Ended.removed(outBytes.toString(StandardCharsets.UTF_8)));
        result.put("stderr", Ended.removed(errBytes.toString(StandardCharsets.UTF_8)));
        result.put("exit", exitCode == null ? 0 : exitCode);
        return result;
    }
}
