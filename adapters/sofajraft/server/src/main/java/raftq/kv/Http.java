package raftq.kv;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.annotations.SerializedName;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Executors;

/**
 * The API for clients. Every node serves reads, and only the leader accepts changes.
 *
 * <pre>
 * GET  /status
 * GET  /members
 * POST /call   {"do": "cas", "key": "k", "from": "a", "value": "b"}
 * POST /local  {"do": "read", "key": "k"}, from the node's own data
 * POST /admin  {"do": "add", "peer": "10.77.0.4:8300"}
 * </pre>
 *
 * <p>A failure has the status 503, an error, and the outcome "not done" or "unknown".
 */
public final class Http {
  private static final Gson JSON = new GsonBuilder().serializeNulls().create();

  private final Settings settings;
  private final Keys keys;
  private final Replica replica;

  private record Status(String peer, boolean leads, String leader, long term) {}

  private record Member(String name, String peer, String client, boolean votes) {}

  private record Change(@SerializedName("do") String kind, String peer) {}

  private record Failure(String error, String outcome) {}

  /** Serves these keys, to which the replica applies its log. */
  public Http(Settings settings, Keys keys, Replica replica) {
    this.settings = settings;
    this.keys = keys;
    this.replica = replica;
  }

  /** Listens at the node's client address, in other threads. */
  public void start() throws IOException {
    // Otherwise the body of each response waits 40 ms for the acknowledgement of its head.
    System.setProperty("sun.net.httpserver.nodelay", "true");
    URI own = URI.create("http://" + settings.own().client());
    var server = HttpServer.create(new InetSocketAddress(own.getHost(), own.getPort()), 1024);
    server.createContext("/", this::respond);
    server.setExecutor(Executors.newCachedThreadPool());
    server.start();
  }

  private void respond(HttpExchange exchange) throws IOException {
    try (exchange) {
      String body = new String(exchange.getRequestBody().readAllBytes(), StandardCharsets.UTF_8);
      Object response = route(exchange.getRequestURI().getPath(), body);
      byte[] bytes = JSON.toJson(response).getBytes(StandardCharsets.UTF_8);
      exchange.getResponseHeaders().set("Content-Type", "application/json");
      exchange.sendResponseHeaders(response instanceof Failure ? 503 : 200, bytes.length);
      exchange.getResponseBody().write(bytes);
    }
  }

  private Object route(String path, String body) {
    try {
      return switch (path) {
        case "/status" -> status();
        case "/members" -> Map.of("members", members());
        case "/call" -> call(body);
        case "/local" -> read(Operation.parse(body));
        case "/admin" -> change(JSON.fromJson(body, Change.class));
        default -> new Failure("unknown path " + path, "not done");
      };
    } catch (Exception e) {
      return new Failure(e.toString(), "unknown");
    }
  }

  /** The role is read again if the term has changed meanwhile. */
  private Status status() throws Exception {
    while (true) {
      long term = replica.term();
      Status status = new Status(settings.own().peer(), replica.leads(), replica.leader(), term);
      if (replica.term() == term) {
        return status;
      }
    }
  }

  private List<Member> members() {
    Map<String, Boolean> votes = replica.members();
    return settings.nodes().stream()
        .filter(node -> votes.containsKey(node.peer()))
        .map(node -> new Member(node.name(), node.peer(), node.client(), votes.get(node.peer())))
        .toList();
  }

  private Object call(String body) throws Exception {
    Operation operation = Operation.parse(body);
    if (operation.isRead()) {
      replica.awaitReadIndex();
      return read(operation);
    }
    // The library's "not the leader" may also be about an entry that is in the log already.
    if (!replica.leads()) {
      return new Failure("not the leader", "not done");
    }
    return Map.of("done", replica.propose(body));
  }

  private Object read(Operation operation) {
    return switch (operation.kind()) {
      case "read" -> Collections.singletonMap("value", keys.read(operation.key()));
      case "list" -> Map.of("keys", keys.list(operation.key()));
      default -> new Failure(operation.kind() + " is not a read", "not done");
    };
  }

  /** One at a time, because a change of members starts from the current ones. */
  private synchronized Object change(Change change) throws Exception {
    switch (change.kind()) {
      case "add" -> replica.addVoter(change.peer());
      case "add_learner" -> replica.addLearner(change.peer());
      case "remove" -> replica.remove(change.peer());
      case "transfer" -> replica.transfer(change.peer());
      case "compact" -> replica.snapshot();
      default -> throw new IllegalArgumentException("unknown change " + change.kind());
    }
    return Map.of("done", true);
  }
}
