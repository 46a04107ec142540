package recorder;

import static java.nio.charset.StandardCharsets.*;

import com.fasterxml.jackson.core.json.JsonWriteFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.nimbusds.jose.*;
import com.nimbusds.jose.crypto.RSASSASigner;
import com.nimbusds.jose.jwk.JWKSet;
import com.nimbusds.jose.jwk.gen.RSAKeyGenerator;
import com.sun.net.httpserver.HttpServer;
import java.io.FileOutputStream;
import java.net.*;
import java.net.http.*;
import java.util.*;
import java.util.zip.GZIPOutputStream;
import org.springframework.boot.SpringApplication;
import org.springframework.data.redis.connection.*;
import org.springframework.session.*;
import org.springframework.session.security.SpringSessionBackedSessionRegistry;

/**
 * Writes ../sessions.json.gz. For each scenario it drives Service over HTTP, copies the session's
 * hash from Redis, and then asks Service who the session cookie belongs to. CI does not run it.
 *
 * With Java 17, Maven, and a Redis of its own on port 6390, which it empties:
 *
 *   OUT=$(mktemp -d)
 *   mvn dependency:copy-dependencies -DoutputDirectory="$OUT"
 *   javac -cp "$OUT/*" -d "$OUT" *.java
 *   java -cp "$OUT:$OUT/*" recorder.Recorder 6390 ../sessions.json.gz
 *
 * The LDAP, SAML and bearer logins are Spring's classes, built by a controller and not by their
 * protocols. All users are made up.
 */
@SuppressWarnings({"rawtypes", "unchecked"})
public class Recorder {
  static final HttpClient HTTP = HttpClient.newHttpClient();
  static final ObjectMapper JSON = new ObjectMapper();
  static final List<Object> records = new ArrayList<>();
  static final Map<String, String> cookies = new HashMap<>();
  static String provider, service, setup;
  static RedisConnection redis;

  interface Steps { void run() throws Exception; }

  public static void main(String[] args) throws Exception {
    var mock = startProvider();
    try { recordAll(args); } finally { mock.stop(0); }
  }

  static void recordAll(String[] args) throws Exception {
    for (var serializer : List.of("java", "json")) {
      for (var repository : List.of("default", "indexed")) {
        try (var context = SpringApplication.run(Service.class, "--server.address=127.0.0.1", "--server.port=0",
            "--spring.data.redis.host=127.0.0.1", "--spring.data.redis.port=" + args[0], "--logging.level.root=warn",
            "--spring.session.redis.repository-type=" + repository, "--json=" + serializer.equals("json"))) {
          setup = serializer + " " + repository;
          service = "http://127.0.0.1:" + context.getEnvironment().getProperty("local.server.port");
          redis = context.getBean(RedisConnectionFactory.class).getConnection();
          scenarios(context.getBean(SessionRepository.class));
        }
      }
    }
    try (var out = new GZIPOutputStream(new FileOutputStream(args[1]))) {
      JSON.writer().with(JsonWriteFeature.ESCAPE_NON_ASCII).writeValue(out, records);
    }
  }

  static void scenarios(SessionRepository sessions) throws Exception {
    record("form login", () -> logIn("ada"));
    record("failed login", () -> post("/login", "username=ada&password=no"));
    record("visitor", () -> get("/private", "Accept", "text/html"));
    record("basic", () -> get("/me", "Authorization", "Basic YWRhOnB3"));
    record("pre-authenticated", () -> get("/me", "SM_USER", "ada"));
    record("remember-me", () -> { post("/login", "username=ada&password=pw&remember-me=on"); cookies.remove("SESSION"); get("/me"); });
    record("one-time token", () -> post("/login/ott", "token=" + post("/ott/generate", "username=ada").body()));
    record("custom user", () -> logIn("member@example.test"));
    record("subclass of User", () -> logIn("north/ada"));
    for (var id : List.of("oidc", "oidc-email", "oidc-both", "oauth-login", "oauth-id", "oauth-long")) record(id, () -> oauth(id));
    record("oauth2 not finished", () -> get("/oauth2/authorization/oidc"));
    for (var kind : List.of("string", "ldap", "jwt", "opaque", "saml", "anonymous", "empty")) record(kind, () -> store(kind, "ada"));
    record("custom token", () -> store("sms", "ada"));
    record("second factor: not authenticated", () -> store("half", "ada"));
    record("second factor: custom user", () -> store("half", "half@example.test"));
    record("second factor: custom token", () -> store("pending", "ada"));
    record("second factor: interim role", () -> store("role", "ada"));
    record("switch user", () -> { logIn("root"); switchTo("ada"); });
    record("switch user twice", () -> { logIn("root"); switchTo("ada"); switchTo("grace"); });
    record("switch user and exit", () -> { logIn("root"); switchTo("ada"); post("/logout/impersonate", ""); });
    record("switch user from oidc", () -> { oauth("oidc"); switchTo("ada"); });
    record("switch between custom users", () -> { logIn("root@example.test"); switchTo("member@example.test"); });
    record("switch user from a custom user", () -> { logIn("root@example.test"); switchTo("grace"); });
    record("index name only", () -> act("index-name"));
    record("index name of another user", () -> { act("index-name"); logIn("ada"); });
    record("index name after logout", () -> { logIn("grace"); act("index-name"); act("soft-logout"); });
    record("long attribute", () -> { logIn("ada"); act("long-text"); });
    record("no idle timeout", () -> { logIn("ada"); act("idle-never"); });
    record("new session id", () -> { logIn("ada"); act("change-id"); });
    afterLogin("old session id", () -> act("change-id"));
    afterLogin("logout", () -> post("/logout", ""));
    afterLogin("logout that keeps the session", () -> act("soft-logout"));
    afterLogin("invalidate", () -> act("invalidate"));
    afterLogin("deleteById", () -> sessions.deleteById(id()));
    afterLogin("idle expiry", () -> { act("idle-soon"); Thread.sleep(1200); });
    if (sessions instanceof FindByIndexNameSessionRepository indexed) {
      afterLogin("expireNow", () -> new SpringSessionBackedSessionRegistry(indexed).getSessionInformation(id()).expireNow());
      afterLogin("session limit", () -> { cookies.clear(); logIn("ada"); });
    }
    for (var name : List.of("ada\ud83d\ude00", "ada\ud83d\ude01", "\ud842\udfb7\u7530", "zo\u00eb", "zoe\u0308", "ADA", " ada ",
        "\u05e2\u05d3\u05d4", "ada\u202e", "\ufeffada", "ada\ufffd", "ada\0", "ada\ud83d")) {
      record("name " + hex(name), () -> store("string", name));
    }
  }

  /** Records the cookie of a login, even if the steps replace or clear it. */
  static void afterLogin(String scenario, Steps steps) throws Exception {
    record(scenario, () -> { logIn("ada"); var cookie = cookies.get("SESSION"); steps.run(); cookies.put("SESSION", cookie); });
  }

  static void record(String scenario, Steps steps) throws Exception {
    redis.serverCommands().flushDb();
    cookies.clear();
    steps.run();
    cookies.keySet().retainAll(Set.of("SESSION"));
    if (cookies.isEmpty()) { System.out.println("No session: " + setup + ", " + scenario); return; }
    var key = ("spring:session:sessions:" + id()).getBytes(UTF_8);
    var hash = new TreeMap<String, String>();
    redis.hashCommands().hGetAll(key).forEach((name, value) -> hash.put(new String(name, UTF_8), new String(value, ISO_8859_1)));
    var record = new TreeMap<String, Object>(Map.of("setup", setup, "scenario", scenario, "hash", hash,
        "atMs", System.currentTimeMillis(), "ttlMs", redis.keyCommands().pTtl(key)));
    var response = get("/me");
    var words = response.body().split(" ");
    record.put("status", response.statusCode());
    record.put("subject", words[0].equals("user") ? unhex(words[1]) : "");
    record.put("actor", words[0].equals("user") && words.length > 2 ? unhex(words[2]) : "");
    records.add(record);
  }

  static String id() { return new String(Base64.getDecoder().decode(cookies.get("SESSION")), UTF_8); }
  static void logIn(String name) throws Exception { post("/login", "password=pw&username=" + name); }
  static void switchTo(String name) throws Exception { post("/login/impersonate", "username=" + name); }
  static void store(String kind, String name) throws Exception { post("/store/" + kind, "name=" + hex(name)); }
  static void act(String action) throws Exception { post("/do/" + action, ""); }

  /** The mock provider takes the nonce as its authorization code. */
  static void oauth(String id) throws Exception {
    var location = get("/oauth2/authorization/" + id).headers().firstValue("location").orElseThrow();
    get("/login/oauth2/code/" + id + "?state=" + parameter(location, "state") + "&code=" + parameter(location, "nonce"));
  }

  static HttpServer startProvider() throws Exception {
    var key = new RSAKeyGenerator(2048).generate();
    var server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    provider = "http://127.0.0.1:" + server.getAddress().getPort();
    server.createContext("/", exchange -> {
      var now = System.currentTimeMillis() / 1000;
      var token = new JWSObject(new JWSHeader(JWSAlgorithm.RS256), new Payload(Map.<String, Object>of(
          "iss", provider, "sub", "oidc-123", "aud", "c", "iat", now, "exp", now + 3600, "nickname", "from-token",
          "nonce", parameter(new String(exchange.getRequestBody().readAllBytes(), UTF_8), "code"))));
      try { token.sign(new RSASSASigner(key)); } catch (JOSEException e) { throw new IllegalStateException(e); }
      var body = JSON.writeValueAsBytes(switch (exchange.getRequestURI().getPath()) {
        case "/keys" -> new JWKSet(key).toJSONObject();
        case "/token" -> Map.of("access_token", "t", "token_type", "Bearer", "id_token", token.serialize());
        default -> Map.of("sub", "oidc-123", "email", "oidc@example.test", "nickname", "from-user-info",
            "login", "octo\ud83d\udc19", "id", 4711, "long", 5_000_000_000L, "username", "ada", "name", "Ada");
      });
      exchange.getResponseHeaders().add("Content-Type", "application/json");
      exchange.sendResponseHeaders(200, body.length);
      try (var out = exchange.getResponseBody()) { out.write(body); }
    });
    server.start();
    return server;
  }

  static String parameter(String query, String name) {
    return Arrays.stream(query.split("[?&]")).filter(pair -> pair.startsWith(name + "="))
        .map(pair -> pair.substring(name.length() + 1)).findFirst().orElse("none");
  }

  static HttpResponse<String> get(String path, String... header) throws Exception {
    var request = HttpRequest.newBuilder(URI.create(service + path));
    return send(header.length == 0 ? request : request.headers(header));
  }

  static HttpResponse<String> post(String path, String form) throws Exception {
    return send(HttpRequest.newBuilder(URI.create(service + path))
        .header("Content-Type", "application/x-www-form-urlencoded").POST(HttpRequest.BodyPublishers.ofString(form)));
  }

  static HttpResponse<String> send(HttpRequest.Builder request) throws Exception {
    cookies.forEach((name, value) -> request.header("Cookie", name + "=" + value));
    var response = HTTP.send(request.build(), HttpResponse.BodyHandlers.ofString());
    for (var line : response.headers().allValues("set-cookie")) {
      var pair = line.split(";")[0].split("=", 2);
      if (pair[1].isEmpty()) cookies.remove(pair[0]); else cookies.put(pair[0], pair[1]);
    }
    synchronized (Service.class) { return response; }
  }

  static String hex(String text) { return text.chars().mapToObj("%04x"::formatted).reduce("", String::concat); }
  static String unhex(String hex) { return java.nio.ByteBuffer.wrap(HexFormat.of().parseHex(hex)).asCharBuffer().toString(); }
}
