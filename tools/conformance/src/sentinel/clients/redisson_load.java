// Takes a new lock before each write, and exits if a second owner can take the previous one.
// client-process.ts describes the environment and the output.
import java.io.FileInputStream;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.concurrent.TimeUnit;
import javax.net.ssl.TrustManagerFactory;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;

class RedissonLoad {
  static final long OTHER_THREAD = -1;

  static TrustManagerFactory trust(String caFile) throws Exception {
    var store = KeyStore.getInstance(KeyStore.getDefaultType());
    store.load(null);
    store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(new FileInputStream(caFile)));
    var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    factory.init(store);
    return factory;
  }

  public static void main(String[] args) throws Exception {
    var env = System.getenv();
    var config = new Config().setCodec(StringCodec.INSTANCE).setNettyThreads(4);
    var servers = config.useSentinelServers()
        .setMasterName(env.get("MASTER_NAME"))
        .setDatabase(Integer.parseInt(env.get("DATABASE")))
        .setPassword(env.get("PASSWORD"))
        .setSentinelPassword(env.get("SENTINEL_PASSWORD"))
        .setMasterConnectionMinimumIdleSize(2)
        .setSlaveConnectionMinimumIdleSize(1);
    var hasTls = env.containsKey("CA_FILE");
    for (var address : env.get("SENTINELS").split(",")) servers.addSentinelAddress((hasTls ? "rediss://" : "redis://") + address);
    if (hasTls) servers.setSslTrustManagerFactory(trust(env.get("CA_FILE")));
    var client = Redisson.create(config);

    System.out.println("version " + Redisson.class.getPackage().getImplementationVersion());
    RLock held = null;
    for (int number = 0; ; number++) {
      try {
        if (held != null && held.tryLockAsync(OTHER_THREAD).toCompletableFuture().join()) {
          System.out.println("failed two owners got " + held.getName());
          System.exit(1);
        }
        var key = env.get("KEY_PREFIX") + "{" + "abc".charAt(number % 3) + "}";
        var lock = client.getLock(key + ":lock:" + number);
        if (!lock.tryLock(0, 1, TimeUnit.HOURS)) throw new IllegalStateException("a free lock was refused");
        held = lock;
        client.getList(key).add(Integer.toString(number));
        System.out.println("acknowledged " + number);
      } catch (RuntimeException error) {
        System.out.println("failed " + error);
      }
      Thread.sleep(100);
    }
  }
}
