// Answers each line with the wall clock and the monotonic clock, in nanoseconds. If the line holds a
// number, two timed waits of that many milliseconds come first, one on each clock.
import java.io.*;
import java.time.Instant;
import java.util.concurrent.locks.LockSupport;

public class Clock {
    public static void main(String[] args) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null; ) {
            if (!line.isEmpty()) {
                Thread.sleep(Long.parseLong(line));
                long deadline = System.currentTimeMillis() + Long.parseLong(line);
                while (System.currentTimeMillis() < deadline) LockSupport.parkUntil(deadline);
            }
            Instant now = Instant.now();
            System.out.println((now.getEpochSecond() * 1_000_000_000L + now.getNano()) + " " + System.nanoTime());
        }
    }
}
