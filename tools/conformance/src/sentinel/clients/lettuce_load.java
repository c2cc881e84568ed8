// client-process.ts describes the environment and the output.
import io.lettuce.core.ClientOptions;
import io.lettuce.core.ReadFrom;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisCommandTimeoutException;
import io.lettuce.core.RedisURI;
import io.lettuce.core.SocketOptions;
import io.lettuce.core.SslOptions;
import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.masterreplica.MasterReplica;
import java.io.File;
import java.time.Duration;

class LettuceLoad {
  static final boolean READS_REPLICAS = System.getenv().containsKey("READ_REPLICAS");

  static StatefulRedisConnection<String, String> connect(RedisClient client, RedisURI uri) {
    if (!READS_REPLICAS) return client.connect(uri);
    var connection = MasterReplica.connect(client, StringCodec.UTF8, uri);
    connection.setReadFrom(ReadFrom.REPLICA);
    return connection;
  }

  public static void main(String[] args) throws Exception {
    var env = System.getenv();
    var hasTimeouts = env.containsKey("TIMEOUTS");
    var password = env.get("PASSWORD");
    var uri = RedisURI.builder()
        .withSentinelMasterId(env.get("MASTER_NAME"))
        .withDatabase(Integer.parseInt(env.get("DATABASE")));
    for (var address : env.get("SENTINELS").split(",")) {
      var parts = address.split(":");
      uri.withSentinel(parts[0], Integer.parseInt(parts[1]), env.get("SENTINEL_PASSWORD"));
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
    var client = RedisClient.create();
    client.setOptions(options.build());
    var connection = connect(client, uri.build());

    System.out.println("version " + RedisClient.class.getPackage().getImplementationVersion().split(".RELEASE")[0]);
    for (int number = 0; ; number++) {
      try {
        if (connection == null) connection = connect(client, uri.build());
        var key = env.get("KEY_PREFIX") + "{" + "abc".charAt(number % 3) + "}";
        connection.sync().rpush(key, Integer.toString(number));
        while (READS_REPLICAS && !Integer.toString(number).equals(connection.sync().lindex(key, -1))) Thread.sleep(10);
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
