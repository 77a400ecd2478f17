package raftq.sofajraft;

import com.alipay.remoting.rpc.RpcServer;
import com.alipay.sofa.jraft.RaftGroupService;
import com.alipay.sofa.jraft.conf.Configuration;
import com.alipay.sofa.jraft.core.NodeImpl;
import com.alipay.sofa.jraft.entity.PeerId;
import com.alipay.sofa.jraft.option.NodeOptions;
import com.alipay.sofa.jraft.option.RaftOptions;
import com.alipay.sofa.jraft.rpc.RaftRpcServerFactory;
import com.alipay.sofa.jraft.rpc.impl.BoltRpcServer;
import com.alipay.sofa.jraft.storage.impl.RocksDBLogStorage;
import com.alipay.sofa.jraft.util.StorageOptionsFactory;
import java.io.IOException;
import java.lang.reflect.Field;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import org.rocksdb.NativeLibraryLoader;
import org.rocksdb.util.Environment;
import raftq.kv.Disk;
import raftq.kv.Http;
import raftq.kv.Keys;
import raftq.kv.Settings;

/** A key-value server on SOFAJRaft, with the library's own transport and storage. */
public final class Main {
  private Main() {}

  /** Starts a node; {@link Settings} has the arguments. */
  public static void main(String[] args) {
    try {
      start(Settings.parse(args));
    } catch (Exception e) {
      // The library's threads would keep the process alive.
      e.printStackTrace();
      System.exit(1);
    }
  }

  private static void start(Settings settings) throws Exception {
    prepareRocksDb();
    Keys keys = new Keys();
    NodeOptions options = options(settings);
    options.setFsm(new KeysMachine(keys));
    PeerId own = PeerId.parsePeer(settings.own().peer());
    // The library's default server listens at all addresses.
    var transport = new BoltRpcServer(new RpcServer(own.getIp(), own.getPort(), true));
    RaftRpcServerFactory.addRaftRequestProcessors(transport);
    var node = (NodeImpl) new RaftGroupService("kv", own, options, transport).start();
    new Http(settings, keys, new JraftReplica(node)).start();
  }

  /** Without this, each start would unpack the native library, and reserve 140 MB for the log. */
  @SuppressWarnings("restricted")
  private static void prepareRocksDb() throws Exception {
    Path classes = Path.of(Main.class.getProtectionDomain().getCodeSource().getLocation().toURI());
    System.load(classes.resolve(Environment.getJniLibraryFileName("rocksdb")).toString());
    Field isLoaded = NativeLibraryLoader.class.getDeclaredField("initialized");
    isLoaded.setAccessible(true);
    isLoaded.set(null, true);
    StorageOptionsFactory.registerRocksDBOptions(
        RocksDBLogStorage.class,
        StorageOptionsFactory.getDefaultRocksDBOptions().setAllowFAllocate(false));
  }

  /** Some options of the library can be given as -DNAME=VALUE. */
  private static void applyProperties(RaftOptions raft) {
    Map<String, Consumer<String>> setters =
        Map.of(
            "maxEntriesSize", it -> raft.setMaxEntriesSize(Integer.parseInt(it)),
            "maxByteCountPerRpc", it -> raft.setMaxByteCountPerRpc(Integer.parseInt(it)),
            "maxReplicatorInflightMsgs",
                it -> raft.setMaxReplicatorInflightMsgs(Integer.parseInt(it)),
            "applyBatch", it -> raft.setApplyBatch(Integer.parseInt(it)),
            "stepDownWhenVoteTimedout",
                it -> raft.setStepDownWhenVoteTimedout(Boolean.parseBoolean(it)));
    setters.forEach((name, set) -> Optional.ofNullable(System.getProperty(name)).ifPresent(set));
  }

  private static NodeOptions options(Settings settings) throws IOException {
    NodeOptions options = new NodeOptions();
    options.setLogUri(Files.createDirectories(settings.data().resolve("entries")).toString());
    options.setRaftMetaUri(Files.createDirectories(settings.data().resolve("meta")).toString());
    options.setSnapshotUri(Files.createDirectories(settings.data().resolve("snapshot")).toString());
    Disk.sync(settings.data());
    options.getRaftOptions().setSync(true);
    options.getRaftOptions().setSyncMeta(true);
    applyProperties(options.getRaftOptions());
    options.setElectionTimeoutMs(settings.electionMs());
    options.getRaftOptions().setMaxElectionDelayMs(settings.electionMs());
    // Equal by default, too. A candidate connects under its lock, so it must not wait any longer.
    options.setRpcConnectTimeoutMs(settings.electionMs());
    if (settings.smallLog()) {
      options.setSnapshotIntervalSecs(1);
    }
    if (!settings.join()) {
      var peers = settings.nodes().stream().map(node -> PeerId.parsePeer(node.peer())).toList();
      options.setInitialConf(new Configuration(peers));
    }
    return options;
  }
}
