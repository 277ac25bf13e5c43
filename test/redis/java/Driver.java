import java.time.Duration;
import java.time.Instant;
import java.util.ConcurrentModificationException;
import java.util.HashMap;
import java.util.Scanner;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;

/** The driver of the Java libraries, as ../doc.go describes it. */
public class Driver {
  interface Library {
    Object call(String verb, String key, Duration lease) throws Exception;
  }

  static Library spring(LettuceConnectionFactory redis) {
    var registry = new RedisLockRegistry(redis, "spring");
    return (verb, key, lease) -> {
      if (verb.equals("acquire")) return registry.obtain(key).tryLock(Duration.ZERO, lease);
      try {
        if (verb.equals("extend")) registry.renewLock(key, lease);
        else registry.obtain(key).unlock();
        return true;
      } catch (IllegalStateException | ConcurrentModificationException lost) {
        return false;
      }
    };
  }

  static Library shedLock(LettuceConnectionFactory redis, boolean safeUpdate) {
    var provider = new RedisLockProvider.Builder(redis).safeUpdate(safeUpdate).build();
    var locks = new HashMap<String, SimpleLock>();
    return (verb, key, lease) -> {
      if (verb.equals("release")) {
        locks.get(key).unlock();
        return "done";
      }
      var lock = verb.equals("acquire")
          ? provider.lock(new LockConfiguration(Instant.now(), key, lease, Duration.ZERO))
          : locks.get(key).extend(lease, Duration.ZERO);
      lock.ifPresent(held -> locks.put(key, held));
      return lock.isPresent();
    };
  }

  public static void main(String[] args) {
    var redis = new LettuceConnectionFactory(LettuceConnectionFactory.createRedisConfiguration(args[1]));
    redis.start();
    var library = args[0].equals("spring") ? spring(redis) : shedLock(redis, args[0].equals("shedlock-safe"));
    System.out.println("ready");
    for (var in = new Scanner(System.in); in.hasNext(); ) {
      try {
        System.out.println(library.call(in.next(), in.next(), Duration.ofMillis(in.nextLong())));
      } catch (Exception e) {
        System.out.println("error " + NestedExceptionUtils.getMostSpecificCause(e));
      }
    }
    System.exit(0);
  }
}
