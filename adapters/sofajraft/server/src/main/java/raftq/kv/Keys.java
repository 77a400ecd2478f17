package raftq.kv;

import com.google.gson.Gson;
import com.google.gson.JsonParseException;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.TreeMap;

/** The replicated state: keys with their values. */
public final class Keys {
  private static final Gson JSON = new Gson();

  private final TreeMap<String, String> values = new TreeMap<>();

  record Pair(String key, String value) {}

  /** Applies a committed entry. Returns false if its condition did not hold. */
  public synchronized boolean apply(String entry) {
    Operation operation = Operation.parse(entry);
    return switch (operation.kind()) {
      case "write" -> {
        values.put(operation.key(), operation.value());
        yield true;
      }
      case "cas" -> values.replace(operation.key(), operation.from(), operation.value());
      case "create" -> values.putIfAbsent(operation.key(), operation.value()) == null;
      case "remove" -> values.remove(operation.key()) != null;
      default -> throw new IllegalArgumentException("not a change: " + entry);
    };
  }

  /** Writes all keys to a file, and syncs its content and its name. */
  public void save(Path file) throws IOException {
    Files.writeString(file, JSON.toJson(list("")));
    Disk.sync(file);
    Disk.sync(file.getParent());
  }

  /** Replaces all keys with those in a file. */
  public synchronized void load(Path file) throws IOException {
    Pair[] pairs;
    try {
      pairs = JSON.fromJson(Files.readString(file), Pair[].class);
    } catch (JsonParseException e) {
      throw new IOException(file + " is damaged", e);
    }
    if (pairs == null) {
      throw new IOException(file + " is empty");
    }
    values.clear();
    for (Pair pair : pairs) {
      values.put(pair.key(), pair.value());
    }
  }

  synchronized String read(String key) {
    return values.get(key);
  }

  synchronized List<Pair> list(String prefix) {
    return values.tailMap(prefix).entrySet().stream()
        .takeWhile(entry -> entry.getKey().startsWith(prefix))
        .map(entry -> new Pair(entry.getKey(), entry.getValue()))
        .toList();
  }
}
