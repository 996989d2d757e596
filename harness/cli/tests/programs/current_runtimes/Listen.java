import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;

/** Talks to its own server, and then compares the reply with $EXPECTED. */
public class Listen {
    public static void main(String[] arguments) throws Exception {
        var server = ServerSocketChannel.open().bind(new InetSocketAddress("127.0.0.1", 0));
        var client = new Socket("127.0.0.1", server.socket().getLocalPort());
        try (var connection = server.accept()) {
            connection.write(ByteBuffer.wrap("pong".getBytes()));
        }
        var reply = new String(client.getInputStream().readAllBytes());
        if (!reply.equals(System.getenv("EXPECTED"))) {
            throw new AssertionError("the reply is " + reply);
        }
    }
}
