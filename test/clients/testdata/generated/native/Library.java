import java.net.http.HttpClient;
import org.openapitools.client.ApiClient;
import org.openapitools.client.model.Problem;

/** The calls that are specific to the library "native", HttpClient with Jackson. */
class Library {
    static ApiClient connect(String server, String apiKey) {
        var client = new ApiClient();
        client.updateBaseUri(server);
        client.setHttpClientBuilder(HttpClient.newBuilder().followRedirects(HttpClient.Redirect.NORMAL));
        client.setRequestInterceptor(request -> request.header("Authorization", "Bearer " + apiKey));
        return client;
    }

    static Problem readProblem(String body) throws Exception {
        return new ApiClient().getObjectMapper().readValue(body, Problem.class);
    }
}
