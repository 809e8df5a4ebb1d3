package kvorum;

import java.util.HashMap;
import java.util.Map;
import org.junit.jupiter.api.function.Executable;
import org.mockito.MockMakers;
import org.mockito.Mockito;
import org.mockito.stubbing.Answer;

/**
 * Builds an instance of one of Apache Kafka's server classes whose methods read the state of a kvorum process. A method without an implementation
 * throws an exception, so a test can never pass on a default value.
 */
final class View<T> {
    private final Class<T> type;
    private final Map<String, Answer<?>> methods = new HashMap<>();

    View(Class<T> type) {
        this.type = type;
        with("toString", call -> "view of " + type.getSimpleName());
    }

    /** Returns a view that implements a single method. */
    static <T> T of(Class<T> type, String method, Answer<?> implementation) {
        return new View<>(type).with(method, implementation).build();
    }

    static UnsupportedOperationException unsupported(String method) {
        return new UnsupportedOperationException("needs JVM internals: " + method);
    }

    View<T> with(String method, Answer<?> implementation) {
        methods.put(method, implementation);
        return this;
    }

    View<T> withAction(String method, Executable action) {
        return with(method, call -> {
            action.execute();
            return null;
        });
    }

    T build() {
        return Mockito.mock(type, Mockito.withSettings().mockMaker(MockMakers.SUBCLASS).stubOnly().defaultAnswer(call -> {
            String method = call.getMethod().getName();
            if (!methods.containsKey(method)) {
                throw unsupported(type.getSimpleName() + "." + method);
            }
            return methods.get(method).answer(call);
        }));
    }
}
