import java.net.ConnectException;
import java.util.function.BiConsumer;
import java.util.logging.Level;
import java.util.logging.Logger;
import org.apache.logging.log4j.LogManager;

/** Fails or handles an error in the way that the second argument names, with the logger that the first names. */
public class Failures {
    static int[] entries = {};

    static void apply() {
        entries[5]++; // The defect.
    }

    static void check() {
        throw new AssertionError("the index is past the log"); // The assertion.
    }

    public static void main(String[] arguments) {
        BiConsumer<String, Throwable> log = arguments[0].equals("plain")
                ? (message, error) -> Logger.getGlobal().log(Level.SEVERE, message, error)
                : (message, error) -> LogManager.getLogger("node").error(message, error);
        String name = arguments[1];
        switch (name) {
            case "thread" -> new Thread(Failures::apply).start();
            case "uncaught-with-hook" -> {
                Thread.setDefaultUncaughtExceptionHandler((thread, error) -> log.accept("Uncaught exception", error));
                apply();
            }
            case "lost-peer" -> throw new RuntimeException("cannot replicate", new ConnectException());
            default -> {
                try {
                    if (name.equals("logged-assertion")) {
                        check();
                    }
                    apply();
                } catch (RuntimeException | AssertionError error) {
                    log.accept("the request failed", error);
                }
            }
        }
    }
}
