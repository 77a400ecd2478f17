package raftq.sofajraft;

import com.alipay.sofa.jraft.Closure;
import com.alipay.sofa.jraft.Status;
import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** A callback of the library that a thread can wait for. */
final class Completion extends CompletableFuture<Boolean> implements Closure {
  private static final int TIMEOUT_SECONDS = 10;

  /** Makes a request, and waits for its result. */
  static boolean await(Consumer<Closure> request) throws Exception {
    Completion completion = new Completion();
    request.accept(completion);
    return completion.get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
  }

  @Override
  public void run(Status status) {
    if (status.isOk()) {
      complete(true);
    } else {
      completeExceptionally(new IOException(status.toString()));
    }
  }
}
