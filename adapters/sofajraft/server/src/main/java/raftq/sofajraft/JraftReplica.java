package raftq.sofajraft;

import com.alipay.sofa.jraft.Status;
import com.alipay.sofa.jraft.closure.ReadIndexClosure;
import com.alipay.sofa.jraft.conf.Configuration;
import com.alipay.sofa.jraft.core.NodeImpl;
import com.alipay.sofa.jraft.entity.PeerId;
import com.alipay.sofa.jraft.entity.Task;
import java.lang.reflect.Method;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import raftq.kv.Replica;

/** Translates the server's requests into those of a SOFAJRaft node. */
final class JraftReplica implements Replica {
  private final NodeImpl node;
  private final Method currentTerm;

  JraftReplica(NodeImpl node) throws NoSuchMethodException {
    this.node = node;
    // The public interface has the term only within a long text for debugging.
    currentTerm = NodeImpl.class.getDeclaredMethod("getCurrentTerm");
    currentTerm.setAccessible(true);
  }

  @Override
  public long term() throws ReflectiveOperationException {
    return (long) currentTerm.invoke(node);
  }

  @Override
  public boolean leads() {
    return node.isLeader();
  }

  @Override
  public String leader() {
    return Objects.toString(node.getLeaderId(), null);
  }

  @Override
  public Map<String, Boolean> members() {
    Configuration current = Objects.requireNonNullElse(node.getCurrentConf(), new Configuration());
    Map<String, Boolean> members = new HashMap<>();
    current.getLearners().forEach(peer -> members.put(peer.toString(), false));
    current.getPeers().forEach(peer -> members.put(peer.toString(), true));
    return members;
  }

  @Override
  public boolean propose(String entry) throws Exception {
    ByteBuffer data = ByteBuffer.wrap(entry.getBytes(StandardCharsets.UTF_8));
    return Completion.await(done -> node.apply(new Task(data, done)));
  }

  @Override
  public void awaitReadIndex() throws Exception {
    Completion.await(
        done -> node.readIndex(new byte[0], new ReadIndexClosure() {
          @Override
          public void run(Status status, long index, byte[] context) {
            done.run(status);
          }
        }));
  }

  @Override
  public void addVoter(String address) throws Exception {
    PeerId peer = PeerId.parsePeer(address);
    // The library's own client also promotes a learner in these two steps.
    if (node.listLearners().contains(peer)) {
      remove(address);
    }
    Configuration next = configuration();
    if (!next.contains(peer)) {
      next.addPeer(peer);
    }
    change(next);
  }

  @Override
  public void addLearner(String address) throws Exception {
    Configuration next = configuration();
    next.addLearner(PeerId.parsePeer(address));
    change(next);
  }

  @Override
  public void remove(String address) throws Exception {
    Configuration next = configuration();
    next.removePeer(PeerId.parsePeer(address));
    next.removeLearner(PeerId.parsePeer(address));
    change(next);
  }

  @Override
  public void transfer(String address) throws Exception {
    Completion.await(done -> done.run(node.transferLeadershipTo(PeerId.parsePeer(address))));
  }

  @Override
  public void snapshot() throws Exception {
    Completion.await(node::snapshot);
  }

  /** The members, of which a deposed leader would have an outdated list. */
  private Configuration configuration() throws Exception {
    awaitReadIndex();
    return new Configuration(node.listPeers(), node.listLearners());
  }

  /** Also a change without a difference fails while an earlier attempt is not committed. */
  private void change(Configuration next) throws Exception {
    Completion.await(done -> node.changePeers(next, done));
  }
}
