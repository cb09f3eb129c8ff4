import com.fasterxml.jackson.core.JsonProcessingException;
import java.io.IOException;
import java.io.InputStream;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import paxbank.ApiClient;
import paxbank.ApiException;
import paxbank.api.HoldsApi;
import paxbank.api.PaymentsApi;
import paxbank.model.ChargeRequest;
import paxbank.model.HoldRequest;
import paxbank.model.Outcome;
import paxbank.model.PaymentRequest;

/**
 * Takes a payment, a refusal, and a hold with its charge, through a generated client.
 *
 * <p>Usage: {@code Pay ORDER PRICE PAYEE PAYER...}. docs/guides/languages.md shows how to generate
 * the package {@code paxbank}.
 */
public final class Pay {
  /**
   * The program is a till of this site, which therefore decides every attempt. The site must not
   * change while an order is unfinished, because two sites could each pay that order.
   */
  private static final String SITE = "A";

  /** The node decides within 10 seconds, and its answer can take 5 more. */
  private static final Duration TIMEOUT = Duration.ofSeconds(15);

  /** Makes one attempt of an order, with the given id. */
  interface Sender {
    Outcome send(String id) throws ApiException;
  }

  /** An answer, with the step that it calls for. */
  record Result(String step, Outcome answer) {}

  private Pay() {}

  /**
   * Sends an order for up to a minute. The step of the result is "final" if the order is approved
   * or refused. After "repeat" or "person", the order may be paid.
   */
  static Result pay(String key, Sender sender) throws IOException, InterruptedException {
    String id = storedId(key);
    Instant end = Instant.now().plusSeconds(60);
    while (true) {
      Result result = attempt(sender, id);
      switch (result.step()) {
        case "final":
          return result;
        case "new_id":
          id = storeNewId(key);
          break;
        case "repeat":
        case "other_node":
          break;
        default: // "person", or a step of a later release
          return new Result("person", result.answer());
      }

      if (Instant.now().isAfter(end)) {
        return new Result("repeat", result.answer());
      }
      Thread.sleep(200);
    }
  }

  private static Result attempt(Sender sender, String id) {
    int status = 200;
    Outcome answer;
    try {
      answer = sender.send(id);
    } catch (ApiException e) {
      // The client throws for 409 and 504, but their bodies are answers too.
      status = e.getCode();
      answer = parse(e.getResponseBody());
      if (status == 0) {
        System.err.println("no answer: " + e.getMessage());
      }
    }
    answer = Objects.requireNonNullElseGet(answer, Outcome::new);
    return new Result(nextStep(status, answer), answer);
  }

  private static Outcome parse(String body) {
    try {
      return body == null
          ? null
          : ApiClient.createDefaultObjectMapper().readValue(body, Outcome.class);
    } catch (JsonProcessingException e) {
      return null;
    }
  }

  /**
   * Reads an answer. Only an approval or a refusal ends an order, because an earlier attempt may
   * have paid, even one that the HTTP library made without telling you.
   */
  private static String nextStep(int status, Outcome answer) {
    String step = answer.getNextStep();
    if ("approved".equals(answer.getOutcome()) || "refused".equals(answer.getOutcome())) {
      return Objects.requireNonNullElse(step, "final");
    }
    if (step == null) {
      boolean isRejected = status >= 300 && status < 500 && !Set.of(408, 409, 429).contains(status);
      return isRejected ? "person" : "repeat";
    }
    return switch (step) {
      case "final" -> "person";
      case "new_id" -> "repeat";
      default -> step;
    };
  }

  /** Returns the id of an order. Its file stands in for a column of your table of orders. */
  private static String storedId(String key) throws IOException {
    return Files.exists(idFile(key)) ? Files.readString(idFile(key)) : storeNewId(key);
  }

  /** Gives an order a version 7 UUID, and stores it before it is sent. */
  private static String storeNewId(String key) throws IOException {
    UUID random = UUID.randomUUID();
    long high = System.currentTimeMillis() << 16 | 0x7000 | random.getMostSignificantBits() & 0xfff;
    String id = new UUID(high, random.getLeastSignificantBits()).toString();

    Files.createDirectories(idFile(key).getParent());
    Files.writeString(idFile(key), id);
    return id;
  }

  private static Path idFile(String key) {
    return Path.of("orders", URLEncoder.encode(key, StandardCharsets.UTF_8));
  }

  static ApiClient connect() throws IOException, GeneralSecurityException {
    var client = new ApiClient();
    String address = System.getenv().getOrDefault("PAXBANK_URL", "http://127.0.0.1:8080");
    client.updateBaseUri(address.replaceAll("/+$", ""));

    // This timeout ends with the headers of an answer, so its body needs another one.
    client.setReadTimeout(TIMEOUT);
    var afterTimeout = CompletableFuture.delayedExecutor(TIMEOUT.toSeconds(), TimeUnit.SECONDS);
    client.setResponseInterceptor(response -> afterTimeout.execute(() -> close(response.body())));

    String token = System.getenv("PAXBANK_TOKEN");
    client.setRequestInterceptor(request -> {
      request.setHeader("Paxbank-Till", SITE);
      if (token != null) {
        request.setHeader("Authorization", "Bearer " + token);
      }
    });

    String ca = System.getenv("PAXBANK_CA");
    if (ca != null) {
      client.setHttpClientBuilder(HttpClient.newBuilder().sslContext(trusting(Path.of(ca))));
    }
    return client;
  }

  private static void close(InputStream body) {
    try {
      body.close();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private static SSLContext trusting(Path ca) throws IOException, GeneralSecurityException {
    var roots = KeyStore.getInstance(KeyStore.getDefaultType());
    roots.load(null, null);
    try (InputStream pem = Files.newInputStream(ca)) {
      // The file has two certificates while the CA is being replaced.
      for (var certificate : CertificateFactory.getInstance("X.509").generateCertificates(pem)) {
        roots.setCertificateEntry("bank-" + roots.size(), certificate);
      }
    }

    var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    trust.init(roots);
    var context = SSLContext.getInstance("TLS");
    context.init(null, trust.getTrustManagers(), null);
    return context;
  }

  /** Completes an order and prints its result. Ends the program if the order is still in doubt. */
  private static Outcome take(String key, Sender sender) throws IOException, InterruptedException {
    Result result = pay(key, sender);
    Outcome answer = result.answer();
    boolean isFinal = result.step().equals("final");

    if (result.step().equals("person")) {
      System.err.println(key + ": needs a person, and may be paid. " + why(answer));
      System.exit(1);
    } else if (isFinal && answer.getOutcome().equals("refused")) {
      System.out.println(key + ": declined. " + why(answer));
    } else if (isFinal && isReleased(answer)) {
      System.out.println(key + ": released");
    } else if (isFinal && answer.getHold() != null) {
      System.out.println(key + ": held " + answer.getHold());
    } else if (isFinal && answer.getKept() != null) {
      // Deliver goods only for kept, because the retry of a refunded payment is still approved.
      System.out.println(key + ": paid " + answer.getKept());
    } else {
      System.err.println(key + ": may be paid. Run the program again.");
      System.exit(1);
    }
    return answer;
  }

  /** Returns true if a hold has ended without a charge, which its retry can reveal. */
  private static boolean isReleased(Outcome hold) {
    return "ended".equals(hold.getHoldState()) && !Boolean.TRUE.equals(hold.getMayBeCharged());
  }

  private static String why(Outcome answer) {
    if (answer.getReason() != null) {
      return answer.getReason().getMessage();
    }
    return answer.getError() != null ? answer.getError().getMessage() : "";
  }

  /**
   * Returns the arguments as they were typed. Without a UTF-8 locale, Java on Linux replaces all
   * letters outside ASCII by one character, which could give two orders the same reference.
   */
  private static String[] asTyped(String[] args) throws IOException {
    char replacement = 0xfffd;
    if (String.join("", args).indexOf(replacement) < 0) {
      return args;
    }

    System.setOut(new PrintStream(System.out, true, StandardCharsets.UTF_8));
    System.setErr(new PrintStream(System.err, true, StandardCharsets.UTF_8));
    String[] command = Files.readString(Path.of("/proc/self/cmdline")).split("\0");
    return Arrays.copyOfRange(command, command.length - args.length, command.length);
  }

  /** Runs the example. */
  public static void main(String[] decoded)
      throws IOException, InterruptedException, GeneralSecurityException {
    String[] args = asTyped(decoded);
    if (args.length < 4) {
      System.err.println("usage: Pay ORDER PRICE PAYEE PAYER...");
      System.exit(1);
    }
    String order = args[0];
    long price = Long.parseLong(args[1]);
    String payee = args[2];
    List<String> payers = List.of(args).subList(3, args.length);
    ApiClient client = connect();

    // The nulls leave out the optional parameters, such as `wait` and `give_up`.
    var payments = new PaymentsApi(client);
    var book = new PaymentRequest().from(payers).to(List.of(payee));
    book.amount(price).reference(order + "-book");
    take(book.getReference(),
        id -> payments.makeTransfer(book.id(id), null, null, null, null, null, null));

    var yacht = new PaymentRequest().from(payers).to(List.of(payee));
    yacht.amount(1_000_000_000_000L).reference(order + "-yacht");
    take(yacht.getReference(),
        id -> payments.makeTransfer(yacht.id(id), null, null, null, null, null, null));

    var holds = new HoldsApi(client);
    var room = new HoldRequest().from(payers).to(payee);
    room.amount(price).reference(order + "-room");
    Outcome held = take(room.getReference(),
        id -> holds.holdMoney(room.id(id), null, null, null, null, null, null));

    // If an earlier run has charged the hold, the same charge returns its first answer.
    if (held.getOutcome().equals("approved") && !isReleased(held)) {
      var bill = new ChargeRequest().amount((price + 1) / 2).reference(order + "-bill");
      take(bill.getReference(),
          id -> holds.chargeHold(held.getId(), bill.id(id), null, null, null, null, null, null));
    }
  }
}
