package raftq.ratis;

import java.net.URI;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import org.apache.ratis.conf.RaftProperties;
import org.apache.ratis.grpc.GrpcConfigKeys;
import org.apache.ratis.protocol.RaftGroup;
import org.apache.ratis.protocol.RaftGroupId;
import org.apache.ratis.protocol.RaftPeer;
import org.apache.ratis.protocol.RaftPeerId;
import org.apache.ratis.server.RaftServer;
import org.apache.ratis.server.RaftServerConfigKeys;
import org.apache.ratis.server.RaftServerConfigKeys.LeaderElection;
import org.apache.ratis.server.RaftServerConfigKeys.Log;
import org.apache.ratis.server.RaftServerConfigKeys.Read;
import org.apache.ratis.server.RaftServerConfigKeys.Rpc;
import org.apache.ratis.server.RaftServerConfigKeys.Snapshot;
import org.apache.ratis.server.storage.RaftStorage;
import org.apache.ratis.util.SizeInBytes;
import org.apache.ratis.util.TimeDuration;
import raftq.kv.Http;
import raftq.kv.Keys;
import raftq.kv.Settings;

/** A key-value server on Apache Ratis, with the library's gRPC transport and segmented log. */
public final class Main {
  private static final RaftGroupId GROUP = RaftGroupId.valueOf(new UUID(0, 1));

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
    Keys keys = new Keys();
    List<RaftPeer> peers =
        settings.nodes().stream()
            .map(node -> RaftPeer.newBuilder().setId(node.name()).setAddress(node.peer()).build())
            .toList();
    RaftServer server =
        RaftServer.newBuilder()
            .setServerId(RaftPeerId.valueOf(settings.name()))
            .setGroup(RaftGroup.valueOf(GROUP, settings.join() ? List.of() : peers))
            // It also formats an empty directory.
            .setOption(RaftStorage.StartupOption.RECOVER)
            .setProperties(properties(settings))
            .setStateMachine(new KeysMachine(keys))
            .build();
    server.start();
    new Http(settings, keys, new RatisReplica(server.getDivision(GROUP), peers)).start();
  }

  private static RaftProperties properties(Settings settings) {
    RaftProperties properties = new RaftProperties();
    URI own = URI.create("//" + settings.own().peer());
    GrpcConfigKeys.Server.setHost(properties, own.getHost());
    GrpcConfigKeys.Server.setPort(properties, own.getPort());
    RaftServerConfigKeys.setStorageDir(properties, List.of(settings.data().toFile()));
    // By default, a leader serves reads without asking whether it still leads.
    Read.setOption(properties, Read.Option.LINEARIZABLE);

    TimeDuration election = TimeDuration.valueOf(settings.electionMs(), TimeUnit.MILLISECONDS);
    Rpc.setTimeoutMin(properties, election);
    Rpc.setTimeoutMax(properties, election.multiply(2));
    // By default, a leader that has lost its majority is no candidate for 10 s.
    LeaderElection.setLeaderStepDownWaitTime(properties, election.multiply(4));
    // By default, it tries a follower that was away only every 5 s.
    properties.set(Log.Appender.RETRY_POLICY_KEY, "1ms,10, 500ms,1000000");
    // By default, an append may be larger than what raftq reads of a message.
    Log.Appender.setBufferElementLimit(properties, 256);

    // Each snapshot shortens the log, also while a follower is behind.
    Snapshot.setCreationGap(properties, 1);
    Snapshot.setRetentionFileNum(properties, 3);
    Log.setPurgeGap(properties, 1);
    Log.setPurgeUptoSnapshotIndex(properties, true);
    if (settings.smallLog()) {
      Snapshot.setAutoTriggerEnabled(properties, true);
      Snapshot.setAutoTriggerThreshold(properties, 100);
      // Only whole segments are removed.
      Log.setSegmentSizeMax(properties, SizeInBytes.valueOf("4KB"));
      Log.setPreallocatedSize(properties, SizeInBytes.valueOf("4KB"));
    }
    // Any other setting of the library, as -Draft.KEY=VALUE.
    System.getProperties().stringPropertyNames().stream()
        .filter(name -> name.startsWith("raft."))
        .forEach(name -> properties.set(name, System.getProperty(name)));
    return properties;
  }
}
