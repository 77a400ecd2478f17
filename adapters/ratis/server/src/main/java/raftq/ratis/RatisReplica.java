package raftq.ratis;

import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.apache.ratis.protocol.ClientId;
import org.apache.ratis.protocol.Message;
import org.apache.ratis.protocol.RaftClientReply;
import org.apache.ratis.protocol.RaftClientRequest;
import org.apache.ratis.protocol.RaftGroupId;
import org.apache.ratis.protocol.RaftPeer;
import org.apache.ratis.protocol.RaftPeerId;
import org.apache.ratis.protocol.SetConfigurationRequest;
import org.apache.ratis.protocol.SnapshotManagementRequest;
import org.apache.ratis.protocol.TransferLeadershipRequest;
import org.apache.ratis.rpc.CallId;
import org.apache.ratis.server.RaftServer;
import raftq.kv.Replica;

/** Hands the server's requests to its Ratis node, without the library's client, which retries. */
final class RatisReplica implements Replica {
  private static final long TIMEOUT_MS = 10_000;

  /** New at each start, because the library takes a known client and call id for a retry. */
  private final ClientId client = ClientId.randomId();

  private final RaftServer.Division node;
  private final RaftServer server;
  private final RaftGroupId group;
  private final List<RaftPeer> peers;

  /** The peers are all nodes that may be members. */
  RatisReplica(RaftServer.Division node, List<RaftPeer> peers) {
    this.node = node;
    this.peers = peers;
    server = node.getRaftServer();
    group = node.getMemberId().getGroupId();
  }

  @Override
  public long term() {
    // The library changes term and role under this lock, one after the other.
    synchronized (node) {
      return node.getInfo().getCurrentTerm();
    }
  }

  @Override
  public boolean leads() {
    return node.getInfo().isLeader();
  }

  @Override
  public String leader() {
    RaftPeerId leader = node.getInfo().getLeaderId();
    return peers.stream()
        .filter(peer -> peer.getId().equals(leader))
        .map(RaftPeer::getAddress)
        .findFirst()
        .orElse(null);
  }

  @Override
  public Map<String, Boolean> members() {
    Map<String, Boolean> members = new HashMap<>();
    node.getRaftConf().getAllPeers().forEach(peer -> members.put(peer.getAddress(), true));
    return members;
  }

  @Override
  public boolean propose(String entry) throws Exception {
    Message result = submit(RaftClientRequest.writeRequestType(), Message.valueOf(entry));
    return Boolean.parseBoolean(result.getContent().toStringUtf8());
  }

  @Override
  public void awaitReadIndex() throws Exception {
    submit(RaftClientRequest.readRequestType(), Message.EMPTY);
  }

  @Override
  public void addVoter(String address) throws Exception {
    change(
        voters -> {
          voters.remove(peer(address));
          voters.add(peer(address));
        });
  }

  @Override
  public void addLearner(String address) {
    throw new UnsupportedOperationException("a listener of Ratis has to be started as one");
  }

  @Override
  public void remove(String address) throws Exception {
    change(voters -> voters.remove(peer(address)));
  }

  @Override
  public void transfer(String address) throws Exception {
    RaftPeerId next = peer(address).getId();
    // With 0, the library rejects writes only for its own timeout of a request.
    var request =
        new TransferLeadershipRequest(
            client, node.getId(), group, CallId.getAndIncrement(), next, 0);
    await(server.transferLeadershipAsync(request));
  }

  @Override
  public void snapshot() throws Exception {
    var request =
        SnapshotManagementRequest.newCreate(
            client, node.getId(), group, CallId.getAndIncrement(), TIMEOUT_MS);
    await(server.snapshotManagementAsync(request));
  }

  private RaftPeer peer(String address) {
    return peers.stream()
        .filter(peer -> peer.getAddress().equals(address))
        .findFirst()
        .orElseThrow(() -> new IllegalArgumentException("no --node has the address " + address));
  }

  private void change(Consumer<List<RaftPeer>> edit) throws Exception {
    // A deposed leader would confirm a change that makes no difference to its outdated members.
    awaitReadIndex();
    List<RaftPeer> current = new ArrayList<>(node.getRaftConf().getCurrentPeers());
    List<RaftPeer> next = new ArrayList<>(current);
    edit.accept(next);
    var arguments =
        SetConfigurationRequest.Arguments.newBuilder()
            .setMode(SetConfigurationRequest.Mode.COMPARE_AND_SET)
            .setServersInCurrentConf(current)
            .setServersInNewConf(next)
            .build();
    var request =
        new SetConfigurationRequest(
            client, node.getId(), group, CallId.getAndIncrement(), arguments);
    await(server.setConfigurationAsync(request));
  }

  private Message submit(RaftClientRequest.Type type, Message message) throws Exception {
    var request =
        RaftClientRequest.newBuilder()
            .setClientId(client)
            .setServerId(node.getId())
            .setGroupId(group)
            .setCallId(CallId.getAndIncrement())
            .setType(type)
            .setMessage(message)
            .build();
    return await(server.submitClientRequestAsync(request));
  }

  private static Message await(Future<RaftClientReply> pending) throws Exception {
    RaftClientReply reply = pending.get(TIMEOUT_MS, TimeUnit.MILLISECONDS);
    if (!reply.isSuccess()) {
      throw new IOException(reply.getException());
    }
    return reply.getMessage();
  }
}
