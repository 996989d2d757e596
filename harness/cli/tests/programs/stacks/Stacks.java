import java.util.StringJoiner;
import java.util.concurrent.Semaphore;

/** Threads print their own stacks as a report would, and then block on the same line. */
public class Stacks {
    static final Semaphore closed = new Semaphore(0);
    static long total;

    static Semaphore announce() {
        StringJoiner frames = new StringJoiner(", called by ", "expected in ", "");
        for (StackTraceElement frame : new Throwable().getStackTrace()) {
            if (frame.getClassName().startsWith("Stacks") && !frame.getMethodName().equals("announce")) {
                frames.add(frame.getClassName() + "." + frame.getMethodName() + " at Stacks.java:" + frame.getLineNumber());
            }
        }
        System.out.println(frames);
        return closed;
    }

    static void enter(boolean blocks) {
        synchronized (blocks ? announce() : Stacks.class) {
            total++;
        }
    }

    static void inlined(boolean blocks) {
        total += 2;
        enter(blocks);
    }

    static class Worker extends Thread {
        @Override
        public void run() {
            // The JVM compiles both methods meanwhile.
            for (int step = 0; step <= 2_000; step++) {
                inlined(step == 2_000);
            }
        }
    }

    /** The JVM calls this initializer. */
    static class Lazy {
        static final int VALUE;

        static {
            announce().acquireUninterruptibly();
            VALUE = 1;
        }
    }

    public static void main(String[] arguments) {
        synchronized (closed) {
            new Worker().start();
            total += Lazy.VALUE;
        }
    }
}
