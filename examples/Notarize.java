// Notarizes and authenticates a file through a gateway, with Java's standard library alone (17 or later).
// Usage: QUORATE_API_KEY=... java Notarize.java https://gateway.example.org/v1/ledgers/default FILE
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.MessageDigest;
import java.util.HexFormat;

public class Notarize {
    private static final HttpClient CLIENT = HttpClient.newHttpClient();

    public static void main(String[] args) throws Exception {
        byte[] digest = MessageDigest.getInstance("SHA-256").digest(Files.readAllBytes(Path.of(args[1])));
        String artifacts = """
            {"artifacts": [{"id": "sha256:%s"}]}""".formatted(HexFormat.of().formatHex(digest));
        post(args[0] + "/notarize", artifacts);
        System.out.print(post(args[0] + "/authenticate", artifacts));
    }

    private static String post(String url, String json) throws IOException, InterruptedException {
        HttpRequest request = HttpRequest.newBuilder(URI.create(url))
            .header("Authorization", "Bearer " + System.getenv("QUORATE_API_KEY"))
            .header("Content-Type", "application/json")
            .POST(HttpRequest.BodyPublishers.ofString(json))
            .build();
        HttpResponse<String> response = CLIENT.send(request, HttpResponse.BodyHandlers.ofString());
        if (response.statusCode() != 200) {
            throw new IOException(response.body());
        }
        return response.body();
    }
}
