import java.io.BufferedReader;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collection;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;

/** A Maelstrom broadcast node with a thread pool. See README.md. */
public final class Node {
    private final ScheduledExecutorService pool = Executors.newScheduledThreadPool(4);
    private final Set<String> seen = ConcurrentHashMap.newKeySet();
    private final PrintStream journal = new PrintStream(new FileOutputStream("journal", true));
    private final String id;
    private final List<String> nodes;

    private Node(String init) throws IOException {
        id = field(init, "node_id").get(0);
        nodes = field(init, "node_ids");
        seen.addAll(Files.readAllLines(Path.of("journal")));
    }

    /** The scalar or the array elements under a key. The JDK has no JSON parser, and these messages need none. */
    private static List<String> field(String json, String key) {
        String rest = json.substring(json.indexOf('"' + key + "\":") + key.length() + 3).replace(" ", "");
        String text = rest.startsWith("[") ? rest.substring(1, rest.indexOf(']')) : rest.split("[,}]", 2)[0];
        return text.isEmpty() ? List.of() : List.of(text.replace("\"", "").split(","));
    }

    private void send(String dest, String body) {
        System.out.println("{\"src\":\"" + id + "\",\"dest\":\"" + dest + "\",\"body\":{" + body + "}}");
    }

    private void gossip(Collection<String> values) {
        for (String peer : nodes) {
            if (!peer.equals(id)) {
                send(peer, "\"type\":\"gossip\",\"messages\":" + values);
            }
        }
    }

    private void handle(String message) {
        String type = field(message, "type").get(0);
        if (type.equals("gossip")) {
            seen.addAll(field(message, "messages"));
            return;
        }
        if (type.equals("broadcast")) {
            List<String> values = field(message, "message");
            journal.print(values.get(0) + "\n");
            seen.addAll(values);
            gossip(values);
        }
        String reply = "\"type\":\"" + type + "_ok\",\"in_reply_to\":" + field(message, "msg_id").get(0);
        send(field(message, "src").get(0), type.equals("read") ? reply + ",\"messages\":" + seen : reply);
    }

    private void antiEntropy() {
        gossip(seen);
        pool.schedule(this::antiEntropy, ThreadLocalRandom.current().nextInt(500, 1000), TimeUnit.MILLISECONDS);
    }

    public static void main(String[] arguments) throws IOException {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        String init = input.readLine();
        Node node = new Node(init);
        System.err.println("started at " + System.currentTimeMillis() + " with nonce " + Math.random());
        node.handle(init);
        node.pool.schedule(node::antiEntropy, 500, TimeUnit.MILLISECONDS);
        input.lines().forEach(line -> node.pool.execute(() -> node.handle(line)));
        node.pool.shutdownNow();
    }
}
