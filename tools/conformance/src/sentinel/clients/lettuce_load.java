// client-process.ts describes the environment and the output.
import io.lettuce.core.ClientOptions;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisCommandTimeoutException;
import io.lettuce.core.RedisURI;
import io.lettuce.core.SocketOptions;
import io.lettuce.core.SslOptions;
import java.io.File;
import java.time.Duration;

class LettuceLoad {
  public static void main(String[] args) throws Exception {
    var env = System.getenv();
    var hasTimeouts = env.containsKey("TIMEOUTS");
    var password = env.get("PASSWORD");
    var uri = RedisURI.builder()
        .withSentinelMasterId(env.get("MASTER_NAME"))
        .withDatabase(Integer.parseInt(env.get("DATABASE")));
    for (var address : env.get("SENTINELS").split(",")) {
      var parts = address.split(":");
      uri.withSentinel(parts[0], Integer.parseInt(parts[1]), password);
    }
    if (password != null) uri.withPassword(password.toCharArray());
    var options = ClientOptions.builder();
    if (env.containsKey("CA_FILE")) {
      uri.withSsl(true);
      options.sslOptions(SslOptions.builder().trustManager(new File(env.get("CA_FILE"))).build());
    }
    if (hasTimeouts) {
      uri.withTimeout(Duration.ofSeconds(3));
      options.socketOptions(SocketOptions.builder().connectTimeout(Duration.ofSeconds(1)).build());
    }
    var client = RedisClient.create(uri.build());
    client.setOptions(options.build());
    var connection = client.connect();

    System.out.println("version " + RedisClient.class.getPackage().getImplementationVersion().split(".RELEASE")[0]);
    for (int number = 0; ; number++) {
      try {
        if (connection == null) connection = client.connect();
        var key = env.get("KEY_PREFIX") + "{" + "abc".charAt(number % 3) + "}";
        connection.sync().rpush(key, Integer.toString(number));
        System.out.println("acknowledged " + number);
      } catch (RuntimeException error) {
        System.out.println("failed " + error);
        // Lettuce keeps a connection whose commands time out, until the kernel closes it.
        if (error instanceof RedisCommandTimeoutException && connection != null) {
          connection.closeAsync();
          connection = null;
        }
      }
      Thread.sleep(100);
    }
  }
}
