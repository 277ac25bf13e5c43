import static java.util.concurrent.TimeUnit.MILLISECONDS;

import module java.base;
import module java.net.http;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;

/** Runs work once for each key, through Syllecta's HTTP API. Threads can share one instance. */
public class Once {
    /** The work must stop when its thread is interrupted. Its result must be small. */
    public interface Work {
        JsonElement run(Attempt attempt) throws Exception;
    }

    /** The fence is the lock's fencing token. After a takeover, an earlier holder may have done the work. */
    public record Attempt(long fence, boolean takeover) {}

    /** The work throws a SafeError if it is certain that it had no effect, as after a declined card. */
    public static class SafeError extends Exception {
        private static final long serialVersionUID = 1;

        public SafeError(String message) {
            super(message);
        }
    }

    /** The cluster has rejected every copy of a request, so the request has changed nothing. */
    private static class Rejection extends IOException {
        private static final long serialVersionUID = 1;

        Rejection(String message) {
            super(message);
        }
    }

    /** A response of the cluster. sentAt is when its request left, which is before the cluster began a lease. */
    private record Reply(JsonObject body, long sentAt) {
        boolean isTrue(String field) {
            return body.has(field) && body.get(field).getAsBoolean();
        }
    }

    /** A granted lock. Requests about it send the fields, whose token makes the cluster reject a holder that was replaced. */
    private record Lock(Map<String, Object> fields, Reply grant) {
        boolean takeover() {
            return !grant.body().has("takeover") || grant.isTrue("takeover"); // omitted if the cluster cannot tell
        }

        Attempt attempt() {
            return new Attempt(grant.body().get("fence").getAsLong(), takeover());
        }
    }

    private interface LockedWork {
        JsonElement run(Lock lock) throws Exception;
    }

    private static final long WAIT_MS = 30_000; // for the result of another holder
    private static final long RETRY_MS = 15_000; // for one request, which covers an election
    private static final long ATTEMPT_MS = 2_000; // for one node
    private static final long LATE_CLAIM_MS = 3_000; // for a claim that a stalled leader still holds
    private static final long PROTECTED_TTL_SECONDS = 30 * 86_400; // after the record expires, the work could run again

    private final HttpClient http = HttpClient.newBuilder().followRedirects(HttpClient.Redirect.NORMAL).build();
    private final Gson gson = new GsonBuilder().serializeNulls().create();
    private final String[] servers = System.getenv("SYLLECTA_SERVER").split(",");
    private final String apiKey = System.getenv("SYLLECTA_API_KEY");
    private final long leaseMs;
    private volatile int server; // the last one that has responded

    /**
     * If any caller in a scope reconciles, the lease of every caller in that scope must cover the lookup, the work and the search
     * lag. So do not share such a scope with the recipes of the client libraries, whose leases are shorter.
     */
    public Once(Duration lease) {
        leaseMs = lease.toMillis();
        if (leaseMs < 5 * ATTEMPT_MS) {
            throw new IllegalArgumentException("the lease must be 10 s or more, so that a renewal can outlast a failover");
        }
    }

    /** Runs work that is safe to repeat. After a crash or an exception, the next call runs it again. */
    public JsonElement run(String scope, String key, Work work) throws Exception {
        return claim(scope, key, Map.of(), lock -> work.run(lock.attempt()));
    }

    /** Runs work that must not be repeated. A crash, or any exception but a SafeError, blocks the key. */
    public JsonElement atMostOnce(String scope, String key, Work work) throws Exception {
        return claim(scope, key, Map.of("atMostOnce", true, "ttlSeconds", PROTECTED_TTL_SECONDS), lock -> {
            if (lock.takeover()) { // an older leader has granted the lock, and a newer one has confirmed the repeated claim
                throw new IllegalStateException("an earlier attempt may have done the work");
            }
            return renewAndRun(lock, work);
        });
    }

    /**
     * Like atMostOnce, but takes over a blocked key, and calls lookUp to find the earlier attempt's result. lookUp must throw if
     * that attempt is still pending. searchLag must include the work's own timeout: it is the longest time from the start
     * of the work until lookUp is certain to see it.
     */
    public JsonElement reconcile(String scope, String key, Duration searchLag, Callable<Optional<JsonElement>> lookUp, Work work)
            throws Exception {
        if (leaseMs <= searchLag.toMillis()) { // only the lease keeps the next caller from looking too early
            throw new IllegalArgumentException("the lease must be longer than the search lag");
        }
        return claim(scope, key, Map.of("reconcile", true, "ttlSeconds", PROTECTED_TTL_SECONDS), lock -> {
            Optional<JsonElement> found = lock.takeover() ? findEarlierResult(lookUp) : Optional.empty();
            return found.isPresent() ? found.get() : renewAndRun(lock, work);
        });
    }

    private static Optional<JsonElement> findEarlierResult(Callable<Optional<JsonElement>> lookUp) throws Exception {
        try {
            return lookUp.call();
        } catch (SafeError e) { // only a refusal of the work itself may release the lock
            throw new IllegalStateException("the lookup has failed", e);
        }
    }

    /** Retries or a slow lookup may have used up the lease. The renewal restarts it, and fails if another caller has taken over. */
    private JsonElement renewAndRun(Lock lock, Work work) throws Exception {
        send("POST", "/v1/record/renew", lock.fields());
        return work.run(lock.attempt());
    }

    private JsonElement claim(String scope, String key, Map<String, Object> protection, LockedWork work) throws Exception {
        // Each repetition of the claim has the same owner, so a lost response loses no lock.
        Map<String, Object> claimant = Map.of("scope", scope, "key", key, "owner", UUID.randomUUID().toString());
        var claim = with(with(claimant, protection), Map.of("lockMs", leaseMs));
        boolean isProtected = !protection.isEmpty();
        for (long deadline = now() + WAIT_MS; now() < deadline; ) {
            Reply reply;
            try {
                reply = send("POST", "/v1/record", claim);
            } catch (IOException failure) {
                if (isProtected && !(failure instanceof Rejection)) {
                    undoClaim(claimant, failure);
                }
                throw failure;
            }
            if (reply.isTrue("cached")) {
                return savedResult(reply.body().getAsJsonObject("record"));
            }
            if (reply.isTrue("locked")) {
                if (isProtected && !reply.isTrue("atMostOnce")) {
                    throw new IllegalStateException("the cluster did not confirm atMostOnce; upgrade all nodes");
                }
                var lock = new Lock(Map.of("scope", scope, "key", key, "token", reply.body().get("token").getAsString()), reply);
                return hold(lock, isProtected, work);
            }
            Thread.sleep(reply.body().get("retryAfterMs").getAsLong());
        }
        throw new TimeoutException("another caller holds the lock; try again later");
    }

    private static JsonElement savedResult(JsonObject saved) {
        if (saved.get("status").getAsInt() >= 400) { // the other clients save a final failure in this way
            throw new IllegalStateException("the saved result is a failure: " + saved.get("body"));
        }
        return saved.get("body");
    }

    /** A lost grant would block the key although no work ran. A stalled leader may apply the claim after the first release. */
    private void undoClaim(Map<String, Object> claimant, Exception reason) throws InterruptedException {
        release(claimant, reason);
        Thread.sleep(LATE_CLAIM_MS);
        release(claimant, reason);
    }

    private JsonElement hold(Lock lock, boolean isProtected, LockedWork work) throws Exception {
        long safeUntil = safeUntil(lock.grant());
        if (safeUntil - now() < leaseMs / 2) { // a repeated claim has only the rest of its lease
            safeUntil = safeUntil(send("POST", "/v1/record/renew", lock.fields()));
        }
        var task = new FutureTask<>(() -> work.run(lock));
        new Thread(task).start();
        try {
            while (true) {
                try {
                    return save(lock, task.get(Math.min(leaseMs / 3, (safeUntil - now()) / 2), MILLISECONDS));
                } catch (TimeoutException _) {
                    safeUntil = safeUntil(send("POST", "/v1/record/renew", lock.fields(), safeUntil));
                }
            }
        } catch (ExecutionException failure) {
            // Releasing an unprotected takeover would hide the earlier attempt from the next caller.
            boolean mayRelease = isProtected ? failure.getCause() instanceof SafeError : !lock.takeover();
            if (mayRelease) {
                release(lock.fields(), failure);
            }
            throw failure;
        } finally {
            task.cancel(true); // if a renewal has failed, the lock is lost, and the work must stop
        }
    }

    private JsonElement save(Lock lock, JsonElement result) throws IOException, InterruptedException {
        send("PUT", "/v1/record", with(lock.fields(), Collections.singletonMap("body", result))); // Map.of rejects null
        return result;
    }

    private void release(Map<String, Object> fields, Exception reason) throws InterruptedException {
        try {
            send("POST", "/v1/record/release", fields);
        } catch (IOException e) {
            reason.addSuppressed(e); // the lease expires instead
        }
    }

    /** Returns until when the holder may rely on a lease. The last 5 % are the time in which the work stops. */
    private static long safeUntil(Reply lease) {
        return lease.sentAt() + lease.body().get("leaseMs").getAsLong() * 95 / 100;
    }

    private Reply send(String method, String path, Object body) throws IOException, InterruptedException {
        return send(method, path, body, now() + RETRY_MS);
    }

    /** Sends a request to one node after the other until the deadline. An owner or a token makes each request safe to repeat. */
    private Reply send(String method, String path, Object body, long deadline) throws IOException, InterruptedException {
        String failure = "the time is up";
        boolean mayBeApplied = false;
        for (int next = server; now() < deadline; next = (next + 1) % servers.length) {
            long sentAt = now();
            var request = HttpRequest.newBuilder(URI.create(servers[next].strip().replaceAll("/+$", "") + path))
                    .method(method, HttpRequest.BodyPublishers.ofString(gson.toJson(body)))
                    .header("Authorization", "Bearer " + apiKey)
                    .header("Content-Type", "application/json")
                    .timeout(Duration.ofMillis(Math.max(1, Math.min(ATTEMPT_MS, deadline - sentAt))))
                    .build();
            HttpResponse<String> response = null;
            try {
                response = http.send(request, HttpResponse.BodyHandlers.ofString());
                failure = response.statusCode() + " " + response.body();
            } catch (IOException e) {
                failure = e.toString();
            }
            int status = response == null ? 503 : response.statusCode();
            if (status == 200) {
                server = next;
                return new Reply(JsonParser.parseString(response.body()).getAsJsonObject(), sentAt);
            }
            mayBeApplied |= status / 100 != 4;
            boolean mayPass = status == 429 && !response.body().contains("\"usage_limit_exceeded\"");
            if (status / 100 == 4 && !mayPass) { // such as 409 lock_lost
                break;
            }
            Thread.sleep(200);
        }
        String message = method + " " + path + ": " + failure;
        throw mayBeApplied ? new IOException(message) : new Rejection(message);
    }

    private static Map<String, Object> with(Map<String, Object> fields, Map<String, Object> more) {
        var all = new HashMap<>(fields);
        all.putAll(more);
        return all;
    }

    private static long now() {
        return System.nanoTime() / 1_000_000;
    }
}
