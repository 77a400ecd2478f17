package raftq.sofajraft;

import com.alipay.sofa.jraft.Closure;
import com.alipay.sofa.jraft.Iterator;
import com.alipay.sofa.jraft.Status;
import com.alipay.sofa.jraft.core.StateMachineAdapter;
import com.alipay.sofa.jraft.error.RaftError;
import com.alipay.sofa.jraft.error.RaftException;
import com.alipay.sofa.jraft.storage.snapshot.SnapshotReader;
import com.alipay.sofa.jraft.storage.snapshot.SnapshotWriter;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import raftq.kv.Keys;

/** Applies the log to the keys, and saves and loads their snapshots. */
final class KeysMachine extends StateMachineAdapter {
  private static final String FILE = "keys.json";

  private final Keys keys;

  KeysMachine(Keys keys) {
    this.keys = keys;
  }

  @Override
  public void onApply(Iterator entries) {
    for (; entries.hasNext(); entries.next()) {
      String entry = StandardCharsets.UTF_8.decode(entries.getData().duplicate()).toString();
      boolean done = keys.apply(entry);
      if (entries.done() instanceof Completion waiting) {
        waiting.complete(done);
      }
    }
  }

  @Override
  public void onSnapshotSave(SnapshotWriter writer, Closure done) {
    try {
      keys.save(Path.of(writer.getPath(), FILE));
      writer.addFile(FILE);
      done.run(Status.OK());
    } catch (IOException e) {
      done.run(new Status(RaftError.EIO, "cannot save a snapshot: %s", e));
    }
  }

  @Override
  public boolean onSnapshotLoad(SnapshotReader reader) {
    try {
      keys.load(Path.of(reader.getPath(), FILE));
      return true;
    } catch (IOException e) {
      System.err.println("cannot load a snapshot: " + e);
      return false;
    }
  }

  /** After an error the library does nothing until its process restarts. */
  @Override
  public void onError(RaftException e) {
    System.err.println("the library has stopped: " + e);
    Runtime.getRuntime().halt(1);
  }
}
