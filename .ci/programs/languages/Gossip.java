import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;

/** The set of threads.py in Java, with a pool of threads. */
public final class Gossip {
    private final ScheduledExecutorService executor = Executors.newScheduledThreadPool(4);
    private final Set<String> elements = new LinkedHashSet<>();
    private final Map<String, Integer> acknowledged = new HashMap<>();

    /** The words or numbers in a field of a message. No name occurs twice, and no string has escapes. */
    private static List<String> values(String message, String name) {
        var field = Pattern.compile('"' + name + "\"\\s*:\\s*(\\[[^\\]]*|[^,}]*)").matcher(message);
        var words = (field.find() ? field.group(1) : "").split("[^\\w-]+");
        return Arrays.stream(words).filter(word -> !word.isEmpty()).toList();
    }

    private static String value(String message, String name) {
        return values(message, name).get(0);
    }

    private static void send(String source, String destination, String fields) {
        var format = "{\"src\":\"%s\",\"dest\":\"%s\",\"body\":{%s}}";
        System.out.println(format.formatted(source, destination, fields));
    }

    private synchronized void gossip(String node, List<String> peers) {
        if (peers.isEmpty()) return;
        var random = ThreadLocalRandom.current();
        var peer = peers.get(random.nextInt(peers.size()));
        var news = elements.stream().skip(acknowledged.getOrDefault(peer, 0)).toList();
        if (!news.isEmpty()) {
            send(node, peer, "\"type\":\"gossip\",\"elements\":" + news + ",\"count\":" + elements.size());
        }
        executor.schedule(() -> gossip(node, peers), random.nextInt(50, 150), TimeUnit.MILLISECONDS);
    }

    private synchronized void handle(String message) {
        String node = value(message, "dest"), sender = value(message, "src"), type = value(message, "type");
        var reply = new StringBuilder("\"type\":\"" + type + "_ok\"");
        switch (type) {
            case "init" -> {
                gossip(node, values(message, "node_ids").stream().filter(id -> !id.equals(node)).toList());
            }
            case "add" -> elements.add(value(message, "element"));
            case "read" -> reply.append(",\"value\":").append(elements);
            case "gossip" -> {
                elements.addAll(values(message, "elements"));
                reply.append(",\"count\":").append(value(message, "count"));
            }
            case "gossip_ok" -> {
                acknowledged.merge(sender, Integer.valueOf(value(message, "count")), Math::max);
                return;
            }
        }
        values(message, "msg_id").forEach(id -> reply.append(",\"in_reply_to\":").append(id));
        send(node, sender, reply.toString());
    }

    public static void main(String[] arguments) {
        var node = new Gossip();
        var input = new BufferedReader(new InputStreamReader(System.in));
        input.lines().forEach(line -> node.executor.execute(() -> node.handle(line)));
        node.executor.shutdownNow();
    }
}
