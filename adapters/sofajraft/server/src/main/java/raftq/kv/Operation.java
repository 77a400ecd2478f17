package raftq.kv;

import com.google.gson.Gson;
import com.google.gson.annotations.SerializedName;

/** A client's request. The JSON of one that changes a key is also its log entry. */
record Operation(@SerializedName("do") String kind, String key, String value, String from) {
  private static final Gson JSON = new Gson();

  /** Rejects whatever {@link Keys} could not apply. */
  static Operation parse(String text) {
    Operation operation = JSON.fromJson(text, Operation.class);
    if (operation == null || !operation.isComplete()) {
      throw new IllegalArgumentException("not a complete operation: " + text);
    }
    return operation;
  }

  boolean isRead() {
    return kind.equals("read") || kind.equals("list");
  }

  private boolean isComplete() {
    if (kind == null || key == null) {
      return false;
    }
    return switch (kind) {
      case "read", "list", "remove" -> true;
      case "write", "create" -> value != null;
      case "cas" -> value != null && from != null;
      default -> false;
    };
  }
}
