// The client of tests/interop/nats/listener_cases.py, with jnats.
import io.nats.client.Connection;
import io.nats.client.ConnectionListener;
import io.nats.client.JetStream;
import io.nats.client.JetStreamApiException;
import io.nats.client.JetStreamManagement;
import io.nats.client.Nats;
import io.nats.client.Options;
import io.nats.client.PublishOptions;
import io.nats.client.api.PublishAck;
import io.nats.client.api.StreamConfiguration;
import java.io.FileInputStream;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

public class Client {
  static final String STREAM = "TELEMETRY";
  static final String SUBJECT = "telemetry.pump";
  static final Duration PATIENCE = Duration.ofMinutes(1);

  static void require(boolean holds, String what) {
    if (!holds) throw new AssertionError(what);
  }

  static int errorOf(Callable<?> call) throws Exception {
    try {
      call.call();
      return 0;
    } catch (JetStreamApiException error) {
      return error.getApiErrorCode();
    }
  }

  static SSLContext trusting(String path) throws Exception {
    KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
    store.load(null);
    try (var file = new FileInputStream(path)) {
      store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(file));
    }
    var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    trust.init(store);
    SSLContext context = SSLContext.getInstance("TLS");
    context.init(null, trust.getTrustManagers(), null);
    return context;
  }

  static PublishAck publish(JetStream js, String payload, String id, String stream) throws Exception {
    var options = PublishOptions.builder().messageId(id).expectedStream(stream).build();
    return js.publish(SUBJECT, payload.getBytes(), options);
  }

  static void play() throws Exception {
    var reconnected = new CountDownLatch(1);
    var options = Options.builder().server(System.getenv("NATS_URL")).connectionTimeout(PATIENCE).maxReconnects(-1)
        .reconnectWait(Duration.ofMillis(100)).connectionListener((connection, event) -> {
          if (event == ConnectionListener.Events.RESUBSCRIBED) reconnected.countDown();
        });
    String token = System.getenv("NATS_TOKEN");
    if (token != null) options.token(token.toCharArray()).sslContext(trusting(System.getenv("NATS_CA")));
    Connection connection = Nats.connect(options.build());

    JetStreamManagement management = connection.jetStreamManagement();
    var config = StreamConfiguration.builder().name(STREAM).subjects("telemetry.>").build();
    require(management.getAccountStatistics().getStreams() == 1, "the account");
    management.addStream(config);
    management.updateStream(config);
    require(management.getStreamInfo(STREAM).getConfiguration().getName().equals(STREAM), "the stream");
    require(management.getStreams().size() == 1 && management.getStreamNames().equals(List.of(STREAM)), "the lists");
    require(errorOf(() -> management.getStreamInfo("OTHER")) == 10059, "the missing stream");
    var context = connection.getStreamContext(STREAM);
    require(errorOf(context::purge) == 10003, "the purge");

    JetStream js = connection.jetStream();
    require(!publish(js, "first", "1", STREAM).isDuplicate(), "the first");
    require(publish(js, "first", "1", STREAM).isDuplicate(), "the repeat");
    require(errorOf(() -> publish(js, "wrong", "3", "OTHER")) == 10060, "the other stream");
    List<CompletableFuture<PublishAck>> pending = new ArrayList<>();
    for (int i = 0; i < 100; i++) pending.add(js.publishAsync(SUBJECT, "many".getBytes()));
    for (var one : pending) one.get();
    connection.publish(SUBJECT, "plain".getBytes());
    connection.flush(PATIENCE);

    System.out.println("ready");
    require(System.in.read() == '\n', "the line");
    reconnected.await();
    require(publish(js, "first", "1", STREAM).isDuplicate(), "the repeat after the kill");
    require(!publish(js, "second", "2", STREAM).isDuplicate(), "the second");
    connection.close();
  }

  // The library's threads would keep the process alive after a failure.
  public static void main(String[] arguments) {
    try {
      play();
    } catch (Throwable failure) {
      failure.printStackTrace();
      System.exit(1);
    }
  }
}
