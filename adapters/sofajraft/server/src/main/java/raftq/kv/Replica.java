package raftq.kv;

import java.util.Map;

/**
 * What the server needs of a Raft library. Members are named by their peer addresses. A request
 * that throws may still take effect, and changes of members are safe to repeat.
 */
public interface Replica {
  /** Returns the current term. */
  long term() throws Exception;

  /** Returns whether this node believes that it leads. */
  boolean leads();

  /** Returns the leader that this node knows, or null. */
  String leader();

  /** Returns each member, and whether it votes. */
  Map<String, Boolean> members();

  /** Replicates an entry, and returns the result of {@link Keys#apply}. */
  boolean propose(String entry) throws Exception;

  /** Waits until this node has applied everything that was committed before this call. */
  void awaitReadIndex() throws Exception;

  /** Makes a running node or a learner a voter. */
  void addVoter(String address) throws Exception;

  /** Adds a member that does not vote. */
  void addLearner(String address) throws Exception;

  /** Removes a voter or a learner. */
  void remove(String address) throws Exception;

  /** Begins to transfer the leadership. */
  void transfer(String address) throws Exception;

  /** Takes a snapshot, so that the library can shorten its log. */
  void snapshot() throws Exception;
}
