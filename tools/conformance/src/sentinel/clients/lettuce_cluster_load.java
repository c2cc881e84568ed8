// client-process.ts describes the environment and the output.
import io.lettuce.core.RedisCommandTimeoutException;
import io.lettuce.core.RedisURI;
import io.lettuce.core.SocketOptions;
import io.lettuce.core.SslOptions;
import io.lettuce.core.cluster.ClusterClientOptions;
import io.lettuce.core.cluster.RedisClusterClient;
import io.lettuce.core.cluster.api.StatefulRedisClusterConnection;
import java.io.File;
import java.time.Duration;

class LettuceClusterLoad {
  public static void main(String[] args) throws Exception {
    var env = System.getenv();
    var uri = RedisURI.create("rediss://:" + env.get("PASSWORD") + "@" + env.get("CLUSTER"));
    uri.setTimeout(Duration.ofSeconds(10));
    var client = RedisClusterClient.create(uri);
    client.setOptions(ClusterClientOptions.builder()
        .sslOptions(SslOptions.builder().trustManager(new File(env.get("CA_FILE"))).build())
        .socketOptions(SocketOptions.builder().connectTimeout(Duration.ofSeconds(3)).build())
        .build());
    StatefulRedisClusterConnection<String, String> connection = client.connect();

    System.out.println("version " + RedisURI.class.getPackage().getImplementationVersion().split(".RELEASE")[0]);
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
