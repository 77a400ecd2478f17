package raftq.ratis;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.concurrent.CompletableFuture;
import org.apache.ratis.io.MD5Hash;
import org.apache.ratis.proto.RaftProtos.LogEntryProto;
import org.apache.ratis.protocol.Message;
import org.apache.ratis.protocol.RaftGroupId;
import org.apache.ratis.server.RaftServer;
import org.apache.ratis.server.protocol.TermIndex;
import org.apache.ratis.server.raftlog.RaftLog;
import org.apache.ratis.server.storage.FileInfo;
import org.apache.ratis.server.storage.RaftStorage;
import org.apache.ratis.statemachine.StateMachineStorage;
import org.apache.ratis.statemachine.TransactionContext;
import org.apache.ratis.statemachine.impl.BaseStateMachine;
import org.apache.ratis.statemachine.impl.SimpleStateMachineStorage;
import org.apache.ratis.statemachine.impl.SingleFileSnapshotInfo;
import org.apache.ratis.util.LifeCycle.State;
import org.apache.ratis.util.MD5FileUtil;
import raftq.kv.Disk;
import raftq.kv.Keys;

/** Applies the log to the keys. The library calls {@link #pause} from another thread. */
final class KeysMachine extends BaseStateMachine {
  private final SimpleStateMachineStorage snapshots = new SimpleStateMachineStorage();
  private final Keys keys;

  KeysMachine(Keys keys) {
    this.keys = keys;
  }

  @Override
  public void initialize(RaftServer server, RaftGroupId group, RaftStorage storage)
      throws IOException {
    super.initialize(server, group, storage);
    snapshots.init(storage);
    reinitialize();
  }

  @Override
  public StateMachineStorage getStateMachineStorage() {
    return snapshots;
  }

  @Override
  public CompletableFuture<Message> applyTransaction(TransactionContext transaction) {
    LogEntryProto entry = transaction.getLogEntry();
    boolean done = keys.apply(entry.getStateMachineLogEntry().getLogData().toStringUtf8());
    updateLastAppliedTermIndex(entry.getTerm(), entry.getIndex());
    return CompletableFuture.completedFuture(Message.valueOf(Boolean.toString(done)));
  }

  /** The caller reads the keys itself, once the library has let its query through. */
  @Override
  public CompletableFuture<Message> query(Message request) {
    return CompletableFuture.completedFuture(Message.EMPTY);
  }

  @Override
  public synchronized long takeSnapshot() throws IOException {
    TermIndex last = getLastAppliedTermIndex();
    if (getLifeCycleState() == State.PAUSED || last.getIndex() < 0) {
      return RaftLog.INVALID_LOG_INDEX;
    }
    File file = snapshots.getSnapshotFile(last.getTerm(), last.getIndex());
    Path unfinished = file.toPath().resolveSibling("unfinished");
    keys.save(unfinished);
    MD5Hash digest = MD5FileUtil.computeMd5ForFile(unfinished.toFile());
    MD5FileUtil.saveMD5File(file, digest);
    Files.move(unfinished, file.toPath(), StandardCopyOption.ATOMIC_MOVE);
    Disk.sync(unfinished.getParent());
    snapshots.updateLatestSnapshot(
        new SingleFileSnapshotInfo(new FileInfo(file.toPath(), digest), last));
    return last.getIndex();
  }

  /** The library is about to replace the directory of snapshots with one from the leader. */
  @Override
  public synchronized void pause() {
    if (getLifeCycle().compareAndTransition(State.RUNNING, State.PAUSING)) {
      getLifeCycle().transition(State.PAUSED);
    }
  }

  @Override
  public synchronized void reinitialize() throws IOException {
    getLifeCycle().transition(State.STARTING);
    SingleFileSnapshotInfo latest = snapshots.loadLatestSnapshot();
    if (latest != null) {
      keys.load(latest.getFile().getPath());
      setLastAppliedTermIndex(latest.getTermIndex());
    }
    getLifeCycle().transition(State.RUNNING);
  }
}
