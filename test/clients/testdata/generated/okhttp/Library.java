import org.openapitools.client.ApiClient;
import org.openapitools.client.model.Problem;

/** The calls that are specific to the generator's default library, OkHttp with Gson. */
class Library {
    static ApiClient connect(String server, String apiKey) {
        var client = new ApiClient().setBasePath(server);
        client.setBearerToken(apiKey);
        return client;
    }

    static Problem readProblem(String body) throws Exception {
        return Problem.fromJson(body);
    }
}
