import java.util.List;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.*;
import org.openapitools.client.model.*;

/** Calls the API through a generated client, and prints what it reads. tour.go does the same. */
public class Tour {
    static final String WRONG_TOKEN = "a".repeat(32);
    static final ApiClient client = Library.connect(System.getenv("SYLLECTA_SERVER"), System.getenv("SYLLECTA_API_KEY"));
    static final RecordsApi records = new RecordsApi(client);

    public static void main(String[] args) throws Exception {
        long fence = runJob();
        readError();
        runBatches();
        list(fence);
    }

    static Claim claim(String key) {
        return new Claim().scope("orders").key(key).fingerprint("first");
    }

    static HeldLock held(String key, String token) {
        return new HeldLock().scope("orders").key(key).token(token);
    }

    static Completion result(String key, String token) {
        return new Completion().scope("orders").key(key).token(token).body("paid");
    }

    static long runJob() throws Exception {
        var lock = records.claimRecord(claim("a"), null, null);
        System.out.printf("claim: locked %s, fence above 32 bits %s%n", lock.getLocked(), lock.getFence() > 1L << 32);
        var renewed = records.renewLock(held("a", lock.getToken()).lockMs(90000), null);
        System.out.println("renew: " + renewed.getLeaseMs());

        var result = result("a", lock.getToken()).putHeadersItem("Etag", new RecordHeadersValue("1"));
        System.out.println("save: " + records.completeRecord(result, null).getOk());

        var replay = records.claimRecord(claim("a"), null, null);
        // The test has saved this record, because the generated code for Gson cannot write a header with several values.
        var login = records.claimRecord(new Claim().scope("logins").key("a"), null, null);
        var cookies = (List<?>) login.getRecord().getHeaders().get("Set-Cookie").getActualInstance();
        System.out.printf("replay: cached %s, body %s, cookies %s %s%n",
            replay.getCached(), replay.getRecord().getBody(), cookies.get(0), cookies.get(1));
        return lock.getFence();
    }

    static void readError() throws Exception {
        try {
            records.completeRecord(result("lost", WRONG_TOKEN), null);
        } catch (ApiException e) {
            var problem = Library.readProblem(e.getResponseBody());
            System.out.printf("error: %s %s%n", problem.getStatus(), problem.getCode());
        }
    }

    static void runBatches() throws Exception {
        var toSave = records.claimRecord(claim("b"), null, null).getToken();
        var toRelease = records.claimRecord(claim("c"), null, null).getToken();
        var results = records.runBatch(new Batch().operations(List.of(
            new Operation().claim(claim("d")),
            new Operation().claim(claim("a")),
            new Operation().renew(held("b", toSave).lockMs(90000)),
            new Operation().save(result("b", toSave)),
            new Operation().save(result("lost", WRONG_TOKEN)),
            new Operation().release(held("c", toRelease))))).getResults();
        System.out.printf("batch: locked %s, cached %s, renewed %s, saved %s, rejected %s %s, released %s%n",
            results.get(0).getLocked(), results.get(1).getCached(), results.get(2).getLeaseMs(), results.get(3).getExpiresAt() != null,
            results.get(4).getStatus(), results.get(4).getCode(), results.get(5).getOk());

        var claims = records.claimRecords(new ClaimBatch().records(List.of(claim("e"), claim("a").fingerprint("second")))).getResults();
        System.out.printf("claims: locked %s, rejected %s%n", claims.get(0).getLocked(), claims.get(1).getCode());
    }

    static void list(long fence) throws Exception {
        var page = records.listLocks("orders", "any", null, null, null, null, null, null, null, null, null, null, null);
        boolean sameFence = page.getCompleted().stream().anyMatch(completed -> completed.getFence() == fence);
        System.out.printf("records: %s locked, %s completed, same fence %s%n", page.getRecords().size(), page.getCompleted().size(), sameFence);

        var sources = new SourcesApi(client).listSources(null);
        System.out.println("sources: " + sources.getSources().get(0).getProvider());
        var events = new EventsApi(client).listEvents(null, null, null, null, null, null, null, null, null, null, true, null, null);
        System.out.println("events: " + events.getEvents().get(0).getProvider());
    }
}
