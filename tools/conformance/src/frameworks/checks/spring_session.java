// Spring Session's indexed repository, which depends on keyspace notifications.
import java.time.Duration;
import java.util.concurrent.*;
import org.springframework.context.annotation.*;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.session.*;
import org.springframework.session.data.redis.RedisIndexedSessionRepository;
import org.springframework.session.data.redis.config.annotation.web.http.RedisIndexedHttpSessionConfiguration;
import org.springframework.session.events.*;

class SpringSessionChecks {
  static final BlockingQueue<AbstractSessionEvent> events = new LinkedBlockingQueue<>();

  public static void main(String[] args) throws Exception {
    var redis = LettuceConnectionFactory.createRedisConfiguration(System.getenv("REDIS_URL"));
    try (var context = new AnnotationConfigApplicationContext()) {
      context.registerBean(LettuceConnectionFactory.class, () -> new LettuceConnectionFactory(redis));
      context.register(RedisIndexedHttpSessionConfiguration.class);
      context.addApplicationListener(event -> {
        if (event instanceof AbstractSessionEvent sessionEvent) events.add(sessionEvent);
      });
      context.refresh();
      run(context.getBean(RedisIndexedSessionRepository.class));
    }
  }

  static <S extends Session> void run(FindByIndexNameSessionRepository<S> sessions) throws Exception {
    S session = sessions.createSession();
    session.setAttribute(FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME, "ada");
    sessions.save(session);
    expectEvent(SessionCreatedEvent.class, session);
    check("a session is found by its user", sessions.findByPrincipalName("ada").containsKey(session.getId()));
    sessions.deleteById(session.getId());
    expectEvent(SessionDeletedEvent.class, session);

    session = sessions.createSession();
    session.setMaxInactiveInterval(Duration.ofSeconds(2));
    sessions.save(session);
    expectEvent(SessionCreatedEvent.class, session);
    expectEvent(SessionExpiredEvent.class, session);
  }

  static void expectEvent(Class<?> type, Session session) throws Exception {
    var event = events.poll(90, TimeUnit.SECONDS);
    check(type.getSimpleName(), type.isInstance(event) && event.getSessionId().equals(session.getId()));
  }

  static void check(String name, boolean isPassed) {
    if (!isPassed) throw new AssertionError("failed: " + name);
    System.out.println("ok: " + name);
  }
}
