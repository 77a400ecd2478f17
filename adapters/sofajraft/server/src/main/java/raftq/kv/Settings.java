package raftq.kv;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/**
 * The command line.
 *
 * @param name {@code --name=NAME}: this node
 * @param data {@code --data=PATH}: an existing directory for its files
 * @param nodes {@code --node=NAME/PEER/CLIENT} for each node that may be a member
 * @param join {@code --join}: wait to be added to a running cluster
 * @param electionMs {@code --election-ms=N}: the shortest election timeout
 * @param smallLog {@code --small-log}: take a snapshot about every second
 */
public record Settings(
    String name, Path data, List<Node> nodes, boolean join, int electionMs, boolean smallLog) {

  /** A node with its two addresses, each as HOST:PORT. */
  public record Node(String name, String peer, String client) {
    static Node parse(String text) {
      String[] parts = text.split("/");
      if (parts.length != 3) {
        throw new IllegalArgumentException("--node=" + text + " is not NAME/PEER/CLIENT");
      }
      return new Node(parts[0], parts[1], parts[2]);
    }
  }

  /** Reads the arguments. */
  public static Settings parse(String[] args) {
    String name = null;
    Path data = null;
    List<Node> nodes = new ArrayList<>();
    boolean join = false;
    int electionMs = 1000;
    boolean smallLog = false;
    for (String arg : args) {
      String value = arg.substring(arg.indexOf('=') + 1);
      switch (arg.replaceFirst("=.*", "=")) {
        case "--name=" -> name = value;
        case "--data=" -> data = Path.of(value);
        case "--node=" -> nodes.add(Node.parse(value));
        case "--join" -> join = true;
        case "--election-ms=" -> electionMs = Integer.parseInt(value);
        case "--small-log" -> smallLog = true;
        default -> throw new IllegalArgumentException("unknown argument " + arg);
      }
    }
    if (name == null || data == null) {
      throw new IllegalArgumentException("--name and --data are required");
    }
    return new Settings(name, data, nodes, join, electionMs, smallLog);
  }

  /** Returns this node. */
  public Node own() {
    return nodes.stream()
        .filter(node -> node.name().equals(name))
        .findFirst()
        .orElseThrow(() -> new IllegalArgumentException("no --node has the name " + name));
  }
}
