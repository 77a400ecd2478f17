// CHECKSTYLE.SUPPRESS: PackageDeclaration because java starts this file as it is.
import com.sun.net.httpserver.HttpServer;
import java.io.FileOutputStream;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;

/** Logs what a JVM sees of its clocks and its disk. Arguments: a directory and a port. */
final class Ticks {
  public static void main(String[] args) throws Exception {
    long start = trueMillis();
    long wall = System.currentTimeMillis();
    long monotonic = System.nanoTime();
    try (var file = new FileOutputStream(args[0] + "/ticks")) {
      for (long tick = 0; ; tick++) {
        System.out.println(
            "tick %d %d %d %s".formatted(
                trueMillis() - start,
                System.currentTimeMillis() - wall,
                (System.nanoTime() - monotonic) / 1_000_000,
                append(file)));
        if (tick == 0) {
          reportStarted(Integer.parseInt(args[1]));
        }
        Thread.sleep(20);
      }
    }
  }

  private static void reportStarted(int port) throws IOException {
    HttpServer server = HttpServer.create(new InetSocketAddress(port), 0);
    server.createContext("/", exchange -> exchange.sendResponseHeaders(200, -1));
    server.start();
  }

  /** No fault changes this clock. */
  private static long trueMillis() throws IOException {
    String seconds = Files.readString(Path.of("/proc/uptime")).split(" ")[0];
    return Math.round(Double.parseDouble(seconds) * 1000);
  }

  private static String append(FileOutputStream file) {
    String operation = "write";
    try {
      file.write('.');
      operation = "sync";
      file.getChannel().force(false);
      return "saved";
    } catch (IOException e) {
      return operation + "-failed";
    }
  }
}
