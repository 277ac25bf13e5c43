// Retries and leases, with scripted servers and a clock that the test turns.
import assert from "node:assert/strict"
import { hostname } from "node:os"
import { test, type TestContext } from "node:test"
import { Syllecta, type ClientOptions } from "syllecta"
import { idempotency } from "syllecta/fetch"

const grant = (fields: object) => Response.json({ cached: false, locked: true, token: "t", fence: 1, leaseMs: 3000, atMostOnce: true, ...fields })
const granted = () => grant({})
const naming = (leader: string) => new Response(granted().body, { headers: { "Syllecta-Leader": leader } })
const inProgress = { cached: false, locked: false, retryAfterMs: 1500 }
const both = () => Response.json({ results: [inProgress, inProgress] })
const problem = (status: number, code: string, retryAfterMs?: number) => Response.json({ code, detail: code, retryAfterMs }, { status })
const late = (ms: number) => new Promise<Response>((resolve) => setTimeout(() => resolve(granted()), ms))
const silence = new Promise<Response>(() => {})

const batch = "POST /v1/batch"
const realNow = performance.now

type Sent = { at: number; host: string; route: string; withKey: boolean; lockMs?: number; waitMs?: number; body?: string; signal: AbortSignal }

function scripted(t: TestContext, respond: (request: Sent) => Response | Promise<Response>, options: ClientOptions = { batching: true }) {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] })
  // t.mock.method would record a stack trace for each call, which takes so long that quick jobs count as blocking.
  performance.now = () => Date.now()
  t.after(() => void (performance.now = realNow))
  const sent: Sent[] = []
  const client = new Syllecta({
    servers: "https://a, https://b/",
    ...options,
    fetch: (url, { method, headers, body, signal }) =>
      new Promise((resolve, reject) => {
        const { host, pathname } = new URL(url)
        const { lockMs, waitMs } = JSON.parse(body ?? "{}")
        sent.push({ at: Date.now(), host, route: `${method} ${pathname}`, withKey: new Headers(headers).has("authorization"), lockMs, waitMs, body, signal })
        signal!.onabort = () => reject(signal!.reason)
        Promise.resolve(respond(sent.at(-1)!)).then(resolve, reject)
      }),
  })
  /** turn moves the clock until the promise settles. */
  async function turn<T>(promise: Promise<T>): Promise<T> {
    let settled = false
    void Promise.allSettled([promise]).then(() => (settled = true))
    for (await new Promise(setImmediate); !settled; await new Promise(setImmediate)) {
      assert.ok(Date.now() < 60_000, "the call never ends")
      t.mock.timers.tick(50)
    }
    return promise
  }
  return { client, sent, turn }
}

test("a lease is renewed after each third, until the work is done", async (t) => {
  const { client, sent, turn } = scripted(t, granted)
  assert.equal(await turn(client.once("s", "k", ({ signal }) => late(4500).then(() => signal.aborted))), false)
  await turn(late(5000))
  assert.deepEqual(sent.map(({ at }) => at), [0, 1000, 2000, 3000, 4000, 4500])
})

test("claim renews nothing", async (t) => {
  const { client, sent, turn } = scripted(t, granted)
  const { lock } = await turn(client.claim("s", "k"))
  await turn(late(3000))
  assert.deepEqual([sent.length, lock?.signal.aborted], [1, true])
})

test("a lease counts from before the claim, and is given up 5 % early while a renewal hangs", async (t) => {
  const { client, turn } = scripted(t, ({ at }) => (at === 0 ? late(500) : silence))
  const { signal } = await turn(client.lock("s", "k"))
  await turn(new Promise((resolve) => (signal.onabort = resolve)))
  assert.equal(Date.now(), 2850)
})

test("work that a lost lease cuts off stays listed as lapsed", async (t) => {
  const { client, sent, turn } = scripted(t, ({ route }) => (route.endsWith("renew") ? silence : granted()))
  await assert.rejects(turn(client.once("s", "k", ({ signal }) => new Promise((_, reject) => (signal.onabort = reject)))), { code: "lock_lost" })
  assert.ok(!sent.some(({ route }) => route.endsWith("release")))
})

for (const [name, takesMs, releases] of [["is released", 500, [500]], ["is not awaited for long, and is withdrawn", 20_000, [5000, 8000]]] as const) {
  test(`the lock of an aborted claim ${name}`, async (t) => {
    const abort = new AbortController()
    const { client, sent, turn } = scripted(t, ({ route }) => (route === "POST /v1/record" ? (abort.abort(), late(takesMs)) : granted()))
    await assert.rejects(turn(client.lock("s", "k", { signal: abort.signal })), { name: "AbortError" })
    assert.equal(Date.now(), 0)
    await turn(late(21_000))
    assert.deepEqual(sent.filter(({ route }) => route.endsWith("release")).map(({ at }) => Math.floor(at / 500) * 500), releases)
  })
}

test("atMostOnce keeps the lock after a timeout inside another error", async (t) => {
  const { client, sent, turn } = scripted(t, granted)
  const error = new TypeError("fetch failed", { cause: Object.assign(new Error(), { name: "HeadersTimeoutError" }) })
  await assert.rejects(turn(client.once("s", "k", () => Promise.reject(error), { atMostOnce: true })), error)
  assert.equal(sent.length, 1)
})

test("atMostOnce lets the lock lapse after a route has thrown", async (t) => {
  const { client, sent, turn } = scripted(t, granted)
  const route = idempotency(client, { scope: "s", principal: () => "p", atMostOnce: true }, () => Promise.reject(new Error("broken")))
  await assert.rejects(route(new Request("https://shop", { method: "POST", headers: { "idempotency-key": "k" } })), /broken/)
  await turn(late(3000))
  assert.equal(sent.length, 1)
})

test("a lease that a wait has used up is renewed before the work begins", async (t) => {
  const { client, turn } = scripted(t, ({ at, waitMs }) => (at > 0 ? granted() : waitMs ? late(20_000) : Response.json(inProgress)))
  assert.equal(await turn(client.once("s", "k", ({ signal }) => signal.aborted)), false)
})

test("a long wait does not delay the news that the cluster is down", async (t) => {
  const { client, turn } = scripted(t, () => problem(503, "no_leader"))
  await assert.rejects(turn(client.lock("s", "k")), { code: "unavailable" })
  assert.ok(Date.now() <= 15_000)
})

test("a leader that dies late in a wait leaves time to find the next", async (t) => {
  const { client, turn } = scripted(t, ({ at, waitMs }) => (at > 0 ? granted() : waitMs ? late(20_000).then(() => problem(503, "no_leader")) : Response.json(inProgress)))
  assert.equal(await turn(client.once("s", "k", () => 7)), 7)
})

test("a result that cannot be saved in 10 s comes back with the error", async (t) => {
  const { client, turn } = scripted(t, ({ route }) => (route.startsWith("PUT") ? silence : granted()))
  await assert.rejects(turn(client.once("s", "k", () => 7)), { code: "outcome_unknown", value: 7 })
  assert.equal(Date.now(), 10_000)
})

for (const [name, fromA, hosts] of [
  ["the leader is remembered", () => Response.redirect("https://b/v1/record?ticket=1", 307), "a b b"],
  ["so is one that a follower names", () => naming("https://b"), "a b"],
  ["unless it is unknown", () => naming("https://a:8443"), "a a"],
  ["an unknown leader gets no API key", () => Response.redirect("https://a:8443/v1/record?ticket=1", 307), "a (a:8443) a (a:8443)"],
  ["a silent server is passed over", () => silence, "a b b"],
  ["so is a proxy without its node", () => new Response("<html>", { status: 502 }), "a b b"],
  ["so is a loop of redirects", () => Response.redirect("https://a/v1/record", 307), "a a a a b b"],
] as const) {
  test(name, async (t) => {
    const { client, sent, turn } = scripted(t, ({ host }) => (host === "a" ? fromA() : granted()))
    await turn(client.get("s", "k").then(() => client.get("s", "k")))
    assert.equal(sent.map(({ host, withKey }) => (withKey ? host : `(${host})`)).join(" "), hosts)
  })
}

for (const [name, respond, code, attempts] of [
  ["Retry-After is obeyed until the deadline", () => problem(503, "busy", 6000), "unavailable", 3],
  ["a wait of weeks is not begun", () => problem(429, "rate_limited", 2 ** 32), "rate_limited", 1],
  ["a used-up limit is final", () => problem(429, "usage_limit_exceeded", 1), "usage_limit_exceeded", 1],
  ["a redirect never leaves HTTPS", () => Response.redirect("http://b/v1/record", 307), "bad_response", 1],
  ["another service's 200 is no success", () => Response.json({}), "bad_response", 1],
] as const) {
  test(name, async (t) => {
    const { client, sent, turn } = scripted(t, respond)
    await assert.rejects(turn(client.claim("s", "k")), { code })
    assert.equal(sent.length, attempts)
  })
}

test("an error never shows a ticket", async (t) => {
  const leader = "https://c/v1/record?ticket=secret"
  const { client, turn } = scripted(t, ({ host }) => (host === "c" ? Promise.reject(new Error(`no ${leader}`)) : Response.redirect(leader, 307)))
  await assert.rejects(turn(client.claim("s", "k")), { message: "the cluster is unavailable: no response from c: no c" })
})

/** frozen is a cluster whose leader a freezes at a time. b names it for another 2 s, and then leads. */
const frozen = (since: number, fromA: (request: Sent) => Response | Promise<Response>) => (request: Sent) => {
  if (request.host === "a") return request.at < since ? fromA(request) : silence
  return request.at < since + 2000 ? Response.redirect("https://a/v1/record", 307) : grant({ leaseMs: 5000 })
}

test("a lease of 5 s outlasts a leader that freezes just before its renewal", async (t) => {
  const { client, sent, turn } = scripted(t, frozen(1600, () => grant({ leaseMs: 5000 })))
  assert.equal(await turn(client.once("s", "k", ({ signal }) => late(8000).then(() => signal.aborted))), false)
  assert.equal(sent.filter(({ host }) => host === "a").length, 2)
})

test("waiters share a probe, keep their place, and leave a frozen leader within 3 s", async (t) => {
  const held = () => Response.json({ results: [inProgress, inProgress, inProgress] })
  const { client, sent, turn } = scripted(t, frozen(20_000, ({ route }) => (route === "GET /livez" ? new Response("ok") : route === batch ? held() : silence)))
  await turn(Promise.all(["1", "2", "3"].map((key) => client.claim("s", key, { waitMs: 30_000 }))))
  assert.ok(Date.now() < 23_000)
  const early = sent.filter(({ at, route }) => at < 20_000 && route !== batch)
  assert.deepEqual([early.filter(({ withKey }) => withKey).length, early.filter(({ withKey }) => !withKey).length], [3, 20])
  assert.ok(sent.every(({ at, host, signal }) => at < 20_000 || host !== "a" || signal.aborted), "an open request keeps the process from exiting")
})

const claimsOf = (sent: Sent[]) => sent.filter(({ route }) => route === "POST /v1/record")

test("the first claim through a program's fetch waits at once, until that fetch has a connection that could be dead", async (t) => {
  const { client, sent, turn } = scripted(t, granted, {})

  await turn(client.claim("s", "1", { waitMs: 30_000 }))
  await turn(client.claim("s", "2", { waitMs: 30_000 }))

  assert.deepEqual(claimsOf(sent).map(({ waitMs }) => waitMs), [30_000, 0])
})

for (const responseMs of [6000, 9000]) {
  test(`without batches, a claim succeeds if each response takes ${responseMs} ms`, async (t) => {
    const slowGrant = () => late(responseMs).then(() => grant({ leaseMs: 30_000 }))
    const { client, turn } = scripted(t, slowGrant, { batching: false })

    const { lock } = await turn(client.claim("s", "k", { waitMs: 30_000 }))

    assert.ok(lock)
    assert.equal(Date.now(), responseMs)
  })
}

test("a claim that stays open on a dead connection keeps no retry from the leader for more than 5 s", async (t) => {
  function respond({ host, at }: Sent) {
    if (host === "b") return Response.redirect("https://a/v1/record", 307)
    return at === 0 ? silence : grant({ leaseMs: 30_000 })
  }
  const { client, sent, turn } = scripted(t, respond, { batching: false })

  await turn(client.claim("s", "k", { waitMs: 30_000 }))

  assert.ok(Date.now() < 5500, `it took ${Date.now()} ms`)
  assert.ok(sent[0].signal.aborted, "an open request keeps the process from exiting")
})

test("without batches, a response may take as long as the wait and the client's timeout together", async (t) => {
  const slowGrant = () => late(2500).then(() => grant({ leaseMs: 30_000 }))
  const { client, turn } = scripted(t, slowGrant, { batching: false, timeoutMs: 2000 })

  const { lock } = await turn(client.claim("s", "k", { waitMs: 1000 }))

  assert.ok(lock)
})

test("without batches, claims that wait in line at a busy node are not repeated", async (t) => {
  let freeAt = 0
  function serveInOrder({ at }: Sent) {
    freeAt = Math.max(freeAt, at) + 100
    return late(freeAt - at).then(() => grant({ leaseMs: 60_000 }))
  }
  const { client, sent, turn } = scripted(t, serveInOrder, { batching: false })

  await turn(Promise.all(Array.from({ length: 100 }, (_, key) => client.claim("s", key, { waitMs: 30_000 }))))

  assert.equal(claimsOf(sent).length, 100)
})

test("without batches, a claim leaves its dead connection although the node responds to others", async (t) => {
  const respond = () => (sent.length === 1 ? silence : grant({ leaseMs: 60_000 }))
  const { client, sent, turn } = scripted(t, respond, { batching: false })
  let claimedAt: number | undefined
  const claiming = client.claim("s", "k", { waitMs: 30_000 }).then(() => (claimedAt = Date.now()))

  while (claimedAt === undefined) await turn(late(200).then(() => client.claim("s", "other")))

  assert.ok((await claiming) < 6000, `it took ${claimedAt} ms`)
})

for (const batching of [true, false]) {
  test(`a claim whose first response outlasts its wait asks once more, with batching: ${batching}`, async (t) => {
    const respond = ({ at }: Sent) => (at === 0 ? late(200).then(() => Response.json(inProgress)) : granted())
    const { client, turn } = scripted(t, respond, { batching })

    const { lock } = await turn(client.claim("s", "k", { waitMs: 100 }))

    assert.ok(lock)
  })
}

test("a batch at a frozen leader is given up, and its operations find the next", async (t) => {
  const { client, sent, turn } = scripted(t, (request) => (request.route === batch && request.at >= 2000 ? both() : frozen(0, granted)(request)))
  await turn(Promise.all(["1", "2"].map((key) => client.claim("s", key))))
  assert.ok(Date.now() < 3000)
  assert.deepEqual([sent[1].host, sent[1].route], ["b", batch])
  assert.deepEqual(sent.filter(({ host }) => host === "a").map(({ route, signal }) => [route, signal.aborted]), [[batch, true]])
})

const kindsOf = ({ body }: Sent) => JSON.parse(body).operations?.flatMap(Object.keys)
const grantAll = async (request: Sent) => (request.route === batch ? Response.json({ results: Array(kindsOf(request).length).fill(await granted().json()) }) : granted())

test("a batch is bounded, and renewals go first", async (t) => {
  const { client, sent } = scripted(t, grantAll)
  const [held, ...others] = await Promise.all(Array.from({ length: 300 }, (_, key) => client.claim("s", key)))
  assert.deepEqual(sent.splice(0).map((request) => kindsOf(request).length), [256, 44])
  await Promise.all([...others.slice(0, 30).map(({ lock }) => lock.complete({ body: "ü".repeat(7000) })), held.lock.renew()])
  assert.deepEqual(sent.map((request) => [kindsOf(request)[0], Buffer.byteLength(request.body) <= 256 << 10]), [["renew", true], ["save", true]])
})

test("a large batch leaves a frozen server as soon as its operations would", async (t) => {
  const { client, turn } = scripted(t, (request) => (request.host === "a" && kindsOf(request)?.[0] === "save" ? silence : grantAll(request)))
  const claims = await Promise.all(Array.from({ length: 200 }, (_, key) => client.claim("s", key)))
  await turn(Promise.all(claims.map(({ lock }) => lock.complete({ body: "x".repeat(1000) }))))
  assert.ok(Date.now() < 1200, `it took ${Date.now()} ms`)
})

test("a batch goes on without a caller that leaves, whose lock is released", async (t) => {
  const abort = new AbortController()
  const { client, sent, turn } = scripted(t, (request) => (abort.abort(), late(500).then(() => grantAll(request))))
  const [leaving, staying] = [client.claim("s", "1", { signal: abort.signal }), client.claim("s", "2")]
  await assert.rejects(leaving, { name: "AbortError" })
  assert.ok((await turn(staying)).lock)
  await turn(late(600))
  assert.deepEqual(sent.map(({ route, body }) => [route, JSON.parse(body).key]), [[batch, undefined], ["POST /v1/record/release", "1"]])
})

test("each operation of a batch keeps its own deadline", async (t) => {
  let respond = granted
  const { client, sent, turn } = scripted(t, () => respond())
  const { lock } = await turn(client.claim("s", "k"))
  respond = () => silence
  const ends = [lock.complete(), client.claim("s", "other")].map((call) => call.catch(({ code }) => [code, Date.now()]))
  assert.deepEqual(await turn(Promise.all(ends)), [["unavailable", 10_000], ["unavailable", 15_000]])
  assert.equal(sent[1].route, batch)
})

test("operations gather behind two requests, but not for long", async (t) => {
  const { client, sent, turn } = scripted(t, ({ route }) => (route === batch ? both() : late(900)))
  const claims = []
  for (const key of ["1", "2", "3", "4"]) {
    claims.push(client.claim("s", key))
    await new Promise(setImmediate)
  }
  await turn(Promise.all(claims))
  assert.deepEqual(sent.map(({ route, at }) => [route, at < 200]), [["POST /v1/record", true], ["POST /v1/record", true], [batch, true]])
})

// In a history, a digit is a write of so many milliseconds, r is a replay of 1 ms, b is a refusal as busy, and c is a crowd of 9 claims.
const [prompt, atOnce, batched] = ["3".repeat(16), [1, 1, 1, 1, 1, 1, 1, 1, 4], [1, 1, 10]]
for (const [name, history, sizes] of [
  ["no write", "", batched],
  ["too few writes", prompt.slice(0, 14), batched],
  ["prompt writes", "345634563456345", atOnce],
  ["a slow first response", "9" + prompt.slice(0, 14), atOnce],
  ["jitter", prompt + "393", atOnce],
  ["slow writes", prompt + "77", batched],
  ["slow writes and prompt ones", prompt + "77" + prompt.slice(0, 15), atOnce],
  ["a few writes at a farther leader", prompt + "9".repeat(100), batched],
  ["many writes at a farther leader", prompt + "9".repeat(450), atOnce],
  ["fast replays", "rrrr" + prompt + "rrrrr", atOnce],
  ["busy", prompt + "b", batched],
  ["busy and prompt writes", "b" + prompt, atOnce],
  ["a crowd", prompt + "c", batched],
]) {
  test(`after ${name}, 12 claims that arrive one by one travel as ${sizes}`, async (t) => {
    const sizeOf = ({ body }: Sent): number => JSON.parse(body).operations?.length ?? 1
    let event = ""
    const { client, sent } = scripted(t, async (request) => {
      await new Promise((resolve) => setTimeout(resolve, Number(event) || 1))
      if (event === "b") return problem(503, "busy", 3_600_000)
      if (event === "r") return Response.json({ cached: true, locked: false, record: { body: 1 } })
      return request.route === batch ? Response.json({ results: Array(sizeOf(request)).fill(await granted().json()) }) : granted()
    })
    async function arrive(count: number, as: string): Promise<void> {
      event = as
      let left = count
      for (let i = 0; i < count; i++) {
        void client.claim("s", "k").catch(() => {}).then(() => left--)
        await new Promise(setImmediate)
      }
      while (left) {
        t.mock.timers.tick(Number(event) || 1)
        for (let i = 0; i < 3; i++) await new Promise(setImmediate)
      }
    }
    for (const each of history) await (each === "c" ? arrive(9, "3") : arrive(1, each))
    sent.length = 0
    await arrive(12, "3")
    assert.deepEqual(sent.map(sizeOf), sizes)
  })
}

test("the route for batches is tried again after a minute", async (t) => {
  const { client, sent } = scripted(t, ({ route }) => (route === batch ? problem(404, "not_found") : granted()))
  for (const ms of [0, 59_000, 1000]) {
    t.mock.timers.tick(ms)
    await Promise.all(["1", "2"].map((key) => client.claim("s", key)))
    await new Promise(setImmediate)
  }
  assert.deepEqual(sent.filter(({ route }) => route === batch).map(({ at }) => at), [0, 60_000])
})

test("a silent node costs only the first call a second", async (t) => {
  const { client, turn } = scripted(t, ({ host }) => (host === "a" ? silence : granted()))
  const first = client.get("s", "k")
  await turn(Promise.all([first, late(900).then(() => client.get("s", "k"))]))
  await turn(client.get("s", "k"))
  assert.ok(Date.now() <= 1900)
})

test("a cluster that takes 3 s for each response still works", async (t) => {
  const { client, turn } = scripted(t, ({ host }) => late(3000).then(() => (host === "a" ? Response.redirect("https://b/v1/record", 307) : grant({ leaseMs: 60_000 }))))
  assert.equal(await turn(client.once("s", "k", () => 7)), 7)
  await turn(client.save("s", "k", {}))
})

test("a PUT without a token and a DELETE go to no second node", async (t) => {
  const { client, sent, turn } = scripted(t, () => silence)
  for (const call of [() => client.save("s", "k", {}), () => client.delete("s", "k")]) await assert.rejects(turn(call()), { code: "outcome_unknown" })
  assert.equal(sent.length, 2)
})

for (const [code, message, hosts] of [
  ["UND_ERR_CONNECT_TIMEOUT", "Connect Timeout Error", ["a", "b"]],
  ["EHOSTUNREACH", "connect EHOSTUNREACH", ["a", "b"]],
  ["ENETUNREACH", "connect ENETUNREACH", ["a", "b"]],
  ["EHOSTUNREACH", "read EHOSTUNREACH", ["a"]],
  ["ETIMEDOUT", "read ETIMEDOUT", ["a"]],
] as const) {
  test(`after "${message}" from fetch, a DELETE has gone to ${hosts}`, async (t) => {
    const error = new TypeError("fetch failed", { cause: Object.assign(new Error(message), { code }) })
    const { client, sent, turn } = scripted(t, ({ host }) => (host === "a" ? Promise.reject(error) : Response.json({ ok: true })))
    await turn(Promise.allSettled([client.delete("s", "k")]))
    assert.deepEqual(sent.map(({ host }) => host), hosts)
  })
}

test("a leader that needs most of a short timeout serves all calls, and gets no copies", async (t) => {
  const respond = ({ host }: Sent) => (host === "a" ? late(800) : Response.redirect("https://a/v1/record", 307))
  const { client, sent, turn } = scripted(t, respond, { timeoutMs: 1000 })

  await turn(Promise.all(Array.from({ length: 100 }, (_, key) => late(key * 10).then(() => client.get("s", key)))))

  assert.equal(sent.filter(({ host }) => host === "a").length, 100)
})

test("a slow leader that keeps responding gets no copies through a follower that forwards", async (t) => {
  const { client, sent, turn } = scripted(t, () => late(800), { timeoutMs: 1000 })

  const calls = Array.from({ length: 60 }, (_, key) => late(key * 50).then(() => client.get("s", key)))
  const firstResponseAt = await turn(calls[0].then(() => Date.now()))
  await turn(Promise.all(calls))

  const copiesAfterFirstResponse = sent.filter(({ host, at }) => host === "b" && at > firstResponseAt)
  assert.equal(copiesAfterFirstResponse.length, 0)
})

const nothing = () => ({ happened: false })
const afterClaim = (sent: Sent[]) => sent.slice(1).filter(({ withKey }) => withKey).map(({ route, lockMs }) => lockMs ?? route)

for (const [leaseMs, name, want, ambiguousLeaseMs] of [
  [60_000, "Error", 60_000],
  [300_000, "TimeoutError", 300_000],
  [60_000, "TimeoutError", 10_000, 10_000],
  [3000, "TimeoutError", 3000, 10_000],
  [0, "TimeoutError", 60_000],
]) {
  test(`with reconcile, a lease of ${leaseMs} ms ends ${want} ms after an error named ${name}`, async (t) => {
    const { client, sent, turn } = scripted(t, () => grant({ leaseMs }))
    await assert.rejects(turn(client.once("s", "k", () => Promise.reject({ name }), { reconcile: nothing, ambiguousLeaseMs })), { name })
    await turn(late(30_000))
    assert.deepEqual(afterClaim(sent), [want])
  })
}

test("reconcile runs if the server cannot tell, and no work follows it on a lost lock", async (t) => {
  const { client, turn } = scripted(t, ({ at }) => (at === 0 ? granted() : silence))
  const work = t.mock.fn()
  await assert.rejects(turn(client.once("s", "k", work, { reconcile: () => late(4000).then(nothing) })), { code: "lock_lost" })
  assert.equal(work.mock.callCount(), 0)
})

for (const [takeover, reconcile, want] of [[true, undefined, 1000], [undefined, nothing, 1000], [false, nothing, "POST /v1/record/release"]]) {
  test(`an aborted claim keeps a doubt, and only that: takeover is ${takeover}`, async (t) => {
    const abort = new AbortController()
    const { client, sent, turn } = scripted(t, () => (abort.abort(), grant({ takeover })))
    await assert.rejects(turn(client.once("s", "k", assert.fail, { signal: abort.signal, reconcile })), { name: "AbortError" })
    await turn(late(100))
    assert.deepEqual(afterClaim(sent), [want])
  })
}

const earlierAttemptAt = "2026-01-02T03:04:05.000Z"
const routesOf = (sent: Sent[]): string[] => sent.map(({ route }) => route.replace("/v1/record", "").replace(" ", ""))

for (const [fields, want] of [[{ earlierAttemptAt }, [undefined, true, undefined]], [{}, [undefined, undefined]]] as const) {
  test(`the work after reconcile is announced only to a cluster that tells the earlier attempt: ${want}`, async (t) => {
    const { client, sent, turn } = scripted(t, () => grant({ takeover: true, ...fields }))
    const reconcile = t.mock.fn(nothing)
    await turn(client.once("s", "k", () => 1, { reconcile }))
    assert.deepEqual([reconcile.mock.calls[0].arguments[0].earlierAttemptAt?.toISOString(), sent.map(({ body }) => JSON.parse(body).newAttempt)], [fields.earlierAttemptAt, want])
  })
}

const starts: Record<string, (client: Syllecta, work: () => Response) => Promise<unknown>> = {
  once: (client, work) => client.once("s", "k", () => void work()),
  lock: (client, work) => client.lock("s", "k").then((lock) => (work(), lock.complete())),
  middleware: (client, work) => idempotency(client, { scope: "s", principal: () => "p", fingerprint: () => "f" }, work)(new Request("https://shop", { method: "POST", headers: { "idempotency-key": "k" } })),
}
for (const [name, start] of Object.entries(starts)) {
  test(`${name} claims again if the machine has slept through its lease`, async (t) => {
    const { client, sent, turn } = scripted(t, ({ route }) => (sent.length === 1 && t.mock.timers.setTime(5000), route.endsWith("renew") ? problem(409, "lock_lost") : granted()))
    performance.now = () => 0
    let before: string[]
    await turn(start(client, () => ((before = routesOf(sent)), new Response())))
    assert.deepEqual(before, ["POST", "POST/renew", "POST"])
  })
}

for (const status of [408, 425, 429, 520]) {
  test(`a gateway's ${status} is retried, also for a batch`, async (t) => {
    const { client, sent, turn } = scripted(t, (request) => (sent.filter(({ route }) => route === request.route).length === 1 ? new Response("<html>", { status }) : grantAll(request)))
    assert.deepEqual(await turn(Promise.all([1, 2].map((key) => client.once("s", key, () => key)))), [1, 2])
  })
}

for (const [name, fault] of Object.entries({ silence: () => silence, "a page": () => new Response("<html>"), "a limit": () => problem(429, "usage_limit_exceeded"), "a long Retry-After": () => problem(503, "busy", 600_000) })) {
  test(`a save goes on in the background after ${name}`, async (t) => {
    const { client, sent, turn } = scripted(t, ({ route, at }) => (route.startsWith("PUT") && at < 30_000 ? fault() : granted()))
    await assert.rejects(turn(client.once("s", "k", () => 7)), { code: "outcome_unknown", value: 7 })
    await turn(late(32_000 - Date.now()))
    assert.deepEqual(sent.filter(({ at }) => at >= 30_000).map(({ body }) => JSON.parse(body).body), [7])
  })
}

test("a result that is refused in the background leaves a record that the work is done", async (t) => {
  t.mock.method(console, "warn", () => {})
  const { client, sent, turn } = scripted(t, ({ at, body }) => (JSON.parse(body).body !== 7 ? granted() : at < 12_000 ? problem(503, "no_leader") : problem(413, "body_too_large")))
  await assert.rejects(turn(client.once("s", "k", () => 7)), { code: "outcome_unknown" })
  await turn(client.flush())
  assert.equal(JSON.parse(sent.at(-1).body).body.code, "value_not_kept")
})

test("the background is bounded, and sends few requests", async (t) => {
  const warn = t.mock.method(console, "warn", () => {})
  const { client, sent, turn } = scripted(t, ({ route }) => (route.startsWith("PUT") ? problem(507, "storage_full") : granted()))
  const body = "x".repeat(1_000_000)
  for (let key = 0; key < 36; key++) await assert.rejects((await client.claim("s", key)).lock.complete({ body }))
  assert.deepEqual(warn.mock.calls.map(({ arguments: [text] }) => /too many reports/.test(text)), [true])
  sent.length = 0
  await turn(late(150))
  assert.ok(sent.length > 0 && sent.length <= 16, `${sent.length} requests`)
  await assert.rejects(client.flush({ signal: AbortSignal.abort() }), { name: "AbortError" })
})

test("silent nodes get few requests from many callers", async (t) => {
  const { client, sent, turn } = scripted(t, () => silence)
  await turn(Promise.allSettled(Array.from({ length: 100 }, (_, key) => client.get("s", key))))
  assert.ok(sent.filter(({ at }) => at >= 5000 && at < 10_000).length <= 2 * 8 * 6, `${sent.length} requests`)
})

test("a claim that reached no node is not withdrawn", async (t) => {
  const { client, sent, turn } = scripted(t, () => Promise.reject(new Error("ECONNREFUSED")))
  await assert.rejects(turn(client.claim("s", "k")), { code: "unavailable" })
  await turn(late(5000))
  assert.ok(sent.every(({ route, at }) => route === "POST /v1/record" && at <= 15_000))
})

/** withdrawals returns the releases that name the owner of the first claim. */
const withdrawals = (sent: Sent[]) => sent.filter(({ route, body }) => route.endsWith("release") && JSON.parse(body).owner === JSON.parse(sent[0].body).owner)

for (const [name, options, respond, want] of [
  ["is withdrawn twice", {}, granted, 2],
  ["is withdrawn twice with atMostOnce", { atMostOnce: true }, granted, 2],
  ["stays if the program chose its owner", { owner: "mine" }, granted, 0],
  ["is left to lapse below feature level 17", {}, () => problem(409, "upgrade_pending"), 1],
] as const) {
  test(`a claim without a response ${name}`, async (t) => {
    const { client, sent, turn } = scripted(t, ({ at }) => (at < 18_000 ? problem(503, "outcome_unknown") : respond()))
    await assert.rejects(turn(client.claim("s", "k", options)), { code: "unavailable" })
    await turn(late(30_000))
    const answered = sent.filter(({ at }) => at >= 18_000)
    assert.equal(answered.length, want)
    assert.deepEqual(answered, withdrawals(sent).filter(({ at }) => at >= 18_000))
    if (want === 2) assert.ok(answered[1].at - answered[0].at >= 3000, "the second withdrawal came too soon for a late claim")
  })
}

for (const options of [{ atMostOnce: true }, { reconcile: assert.fail }]) {
  const [option] = Object.keys(options)

  for (const [takeover, want] of [[false, "POST /v1/record/release"], [true, 1000]]) {
    test(`a lock of a server that ignores ${option} is given back before the call fails: takeover is ${takeover}`, async (t) => {
      const { client, sent, turn } = scripted(t, () => grant({ takeover, atMostOnce: undefined }))
      const failure = await turn(client.once("s", "k", assert.fail, options).catch((error) => ({ error, requests: afterClaim(sent) })))
      assert.equal(failure.error.code, "upgrade_pending")
      assert.match(failure.error.message, /the work was not started; upgrade all nodes/)
      assert.deepEqual(failure.requests, [want])
    })
  }

  test(`a claim with ${option} fails at once below feature level 17`, async (t) => {
    const { client, sent, turn } = scripted(t, ({ body }) => (JSON.parse(body)[option] ? problem(409, "upgrade_pending") : granted()))
    await assert.rejects(turn(client.once("s", "k", assert.fail, options)), { code: "upgrade_pending" })
    await turn(late(5000))
    assert.equal(sent.length, 1)
  })

  test(`a claim with ${option} waits on the server`, async (t) => {
    const { client, sent, turn } = scripted(t, ({ waitMs }) => (waitMs ? granted() : Response.json(inProgress)))
    await turn(client.once("s", "k", () => 1, { ...options, reconcile: options.reconcile && nothing }))
    assert.deepEqual(claimsOf(sent).map(({ at, waitMs }) => [at, waitMs]), [[0, 0], [0, 30_000]])
  })
}

test("a release goes on in the background", async (t) => {
  const { client, sent, turn } = scripted(t, ({ route, at }) => (route.endsWith("release") && at < 20_000 ? problem(503, "no_leader") : granted()))
  await assert.rejects(turn(client.once("s", "k", () => assert.fail("declined"))), /declined/)
  await turn(late(15_000))
  assert.deepEqual(routesOf(sent.filter(({ at }) => at >= 20_000)), ["POST/release"])
})

test("a release does not go on if the program chose the owner", async (t) => {
  const { client, sent, turn } = scripted(t, ({ route, at }) => (route.endsWith("release") && at < 20_000 ? problem(503, "no_leader") : granted()))
  await assert.rejects(turn(client.once("s", "k", () => assert.fail("declined"), { owner: "mine" } as object)), /declined/)
  await turn(late(15_000))
  assert.deepEqual(sent.filter(({ at }) => at >= 20_000), [])
})

for (const [name, options, fields, want] of [
  ["a first takeover with atMostOnce and reconcile", { atMostOnce: true, reconcile: nothing }, { takeovers: 1 }, 1000],
  ["a takeover from the program's own owner", { owner: "mine" }, { soleOwner: true }, 1000],
  ["a takeover from itself", {}, { soleOwner: true }, "POST /v1/record/release"],
] as [string, object, object, unknown][]) {
  test(`an aborted claim gives back ${name}`, async (t) => {
    const abort = new AbortController()
    const { client, sent, turn } = scripted(t, () => (abort.abort(), grant({ takeover: true, ...fields })))
    await assert.rejects(turn(client.once("s", "k", assert.fail, { signal: abort.signal, ...options })), { name: "AbortError" })
    await turn(late(100))
    assert.deepEqual(afterClaim(sent), [want])
  })
}

test("a repeated claim whose lock is lost before the work is withdrawn", async (t) => {
  const { client, sent, turn } = scripted(t, ({ route }) => {
    if (sent.length === 1) return problem(503, "outcome_unknown")
    if (sent.length === 2) t.mock.timers.setTime(5000)
    return route.endsWith("renew") ? problem(409, "lock_lost") : granted()
  }, { batching: false }) // the withdrawal could otherwise share a request with the next claim
  let skipped = 0
  performance.now = () => Date.now() - (skipped ||= Date.now() >= 5000 ? 5000 : 0)
  await turn(client.once("s", "k", () => 1, { atMostOnce: true }))
  await turn(late(200))
  assert.deepEqual(routesOf(sent).sort(), ["POST", "POST", "POST", "POST/release", "POST/renew", "PUT"])
  assert.equal(withdrawals(sent).length, 1)
})

for (const [name, first, want] of [
  ["a repeated claim is withdrawn, because a late copy can lock the key again", () => problem(503, "outcome_unknown"), ["token", "owner", "owner"]],
  ["a claim that was sent once needs no withdrawal", granted, ["token"]],
] as const) {
  test(`after a release, ${name}`, async (t) => {
    const { client, sent, turn } = scripted(t, () => (sent.length === 1 ? first() : granted()))
    const { lock } = await turn(client.claim("s", "k", { atMostOnce: true }))
    const claims = sent.length
    await turn(lock.release())
    await turn(late(10_000))
    assert.deepEqual(sent.slice(claims).map(({ body }) => Object.keys(JSON.parse(body)).at(-1)), want)
  })
}

test("an ambiguous failure keeps a whole lease, though a repeated claim got only its rest", async (t) => {
  const { client, sent, turn } = scripted(t, () => (sent.length === 1 ? problem(503, "outcome_unknown") : granted()))
  await assert.rejects(turn(client.once("s", "k", () => Promise.reject({ name: "TimeoutError" }), { reconcile: nothing, leaseMs: 15_000 })))
  assert.equal(sent.at(-1).lockMs, 15_000)
})

for (const [name, grants] of [["no response", false], ["no renewal", true]] as const) {
  test(`failOpen leaves the key of a handler that ran after ${name}`, async (t) => {
    let ran = false
    const { client, sent, turn } = scripted(t, ({ at }) => (ran ? granted() : grants && at === 0 ? late(1200) : problem(503, "outcome_unknown")))
    const options = { scope: "s", principal: () => "p", fingerprint: () => "f", atMostOnce: true, failOpen: true, onError() {} }
    await turn(idempotency(client, options, () => ((ran = true), new Response()))(new Request("https://shop", { method: "POST", headers: { "idempotency-key": "k" } })))
    const before = sent.length
    await turn(late(5000))
    assert.deepEqual([ran, routesOf(sent.slice(before))], [true, []])
  })
}

test("saves go before the other reports in the background", async (t) => {
  let up = false
  const { client, sent, turn } = scripted(t, ({ route }) => (up || route === "POST /v1/record" ? grantAll(sent.at(-1)) : problem(507, "storage_full")))
  for (let key = 0; key < 40; key++) await assert.rejects((await client.claim("s", key)).lock.release())
  await turn(late(300))
  await assert.rejects((await client.claim("s", "k")).lock.complete({ body: "paid" }))
  up = true
  sent.length = 0
  t.mock.timers.tick(100)
  await turn(client.flush())
  const before = sent.slice(0, sent.findIndex(({ body }) => body.includes("paid"))).map(({ body }) => body).join("").split('"token"').length - 1
  assert.ok(before <= 16, `${before} releases went first`)
})

for (const [name, count, arrives] of [["a lone save", 1, true], ["a batch of saves", 20, true], ["a save whose request is lost", 1, false]] as const) {
  test(`${name} outlasts an event loop that is blocked for 14 s`, async (t) => {
    const { client, turn } = scripted(t, async (request) => {
      if (request.at > 0 || !request.body.includes("paid")) return grantAll(request)
      await new Promise(setImmediate)
      t.mock.timers.tick(14_000) // all timers fire before the response is read
      await new Promise(setImmediate)
      return arrives ? grantAll(request) : silence
    })
    const claims = await Promise.all(Array.from({ length: count }, (_, key) => client.claim("s", key)))
    await new Promise(setImmediate)
    await turn(Promise.all(claims.map(({ lock }) => lock.complete({ body: "paid" }))))
    assert.ok(Date.now() >= 14_000)
  })
}

test("a save that cannot be repeated reads the response that arrived while the event loop was blocked", async (t) => {
  const { client } = scripted(t, () => new Promise(setImmediate).then(granted))
  const saving = client.save("s", "k", {})
  t.mock.timers.tick(14_000)
  await assert.doesNotReject(saving)
})

test("quick jobs that one response has granted are saved together", async (t) => {
  const { client, sent } = scripted(t, grantAll)
  // On a busy machine, a round can count as blocked.
  for (let round = 0; sent.splice(0).length !== 2; round++) {
    assert.ok(round < 50, "no round took only two requests")
    await Promise.all(Array.from({ length: 8 }, (_, key) => client.once("s", key, () => key)))
  }
})

for (const [name, leaseRemainingMs, waitMs, advice] of [
  ["a wait that is shorter than the lease", 60_000, 30_000, "the wait of 30000 ms ended before the holder's lease could expire; use a shorter lease"],
  ["a holder that keeps renewing a short lease", 15_000, 30_000, "try again later"],
  ["an endless lease", undefined, 30_000, "try again later"],
  ["a caller that does not wait", 60_000, 0, "try again later"],
] as const) {
  test(`in_progress names the record and explains ${name}`, async (t) => {
    const { client, turn } = scripted(t, () => Response.json({ ...inProgress, leaseRemainingMs }))
    const message = new RegExp(`^another caller holds the lock of orders/42; ${advice}`)
    await assert.rejects(turn(client.once("orders", 42, assert.fail, { waitMs })), { code: "in_progress", message })
  })
}

test("the default owner is unique, and begins with the host name", async (t) => {
  const { client, turn } = scripted(t, granted)
  const first = await turn(client.claim("s", "1"))
  const second = await turn(client.claim("s", "2"))
  const [host, random] = first.lock!.owner!.split("/")
  assert.equal(host, hostname().replace(/[^\w.-]/g, "").slice(0, 63))
  assert.match(random, /^[0-9a-f]{32}$/)
  assert.notEqual(first.lock!.owner, second.lock!.owner)
})

const announces = ({ body }: Sent): boolean => JSON.parse(body ?? "{}").newAttempt === true
const delayed = (ms: number, response: Response) => new Promise<Response>((resolve) => setTimeout(() => resolve(response), ms))

/** lateStart answers as a cluster whose responses to claims are lost or slow, and whose first renewals with newAttempt are slow. */
function lateStart({ leaseMs = 60_000, lostMs = 0, claimMs = 0, renewalsMs = [] as number[] }) {
  const slow = [...renewalsMs]
  return (request: Sent) => {
    if (request.route !== "POST /v1/record") return delayed((announces(request) && slow.shift()) || 0, grant({ leaseMs }))
    if (request.at < lostMs) return problem(504, "gateway")
    return delayed(claimMs, grant({ takeover: false, leaseMs: leaseMs - request.at }))
  }
}

for (const [name, start, wantAnnouncements, wantDelayMs] of [
  ["a prompt claim", { claimMs: 900 }, 0, 900],
  ["a slow claim", { claimMs: 1100 }, 1, 0],
  ["a quickly repeated claim", { lostMs: 1 }, 1, 0],
  ["responses that are lost for 12 s", { lostMs: 12_000 }, 1, 0],
  ["a renewal of under a third of the lease", { leaseMs: 1500, lostMs: 1, renewalsMs: [400] }, 1, 400],
  ["three renewals of over a third of the lease", { leaseMs: 1500, lostMs: 1, renewalsMs: [600, 600, 600] }, 4, 0],
] as const) {
  test(`with reconcile, work starts soon after the time that the next holder sees: ${name}`, async (t) => {
    const { client, sent, turn } = scripted(t, lateStart(start))
    const beganAt = await turn(client.once("s", "k", () => Date.now(), { reconcile: assert.fail, leaseMs: start.leaseMs }))
    const clustersTime = sent.findLast(announces) ?? sent[0]
    const delayMs = beganAt - clustersTime.at
    assert.equal(sent.filter(announces).length, wantAnnouncements)
    assert.ok(delayMs <= wantDelayMs + 100, `the work began after ${delayMs} ms, want ${wantDelayMs} ms`)
  })
}

test("with reconcile, four slow renewals release the lock without starting the work", async (t) => {
  const { client, sent, turn } = scripted(t, lateStart({ leaseMs: 1500, lostMs: 1, renewalsMs: [600, 600, 600, 600] }))
  await assert.rejects(turn(client.once("s", "k", assert.fail, { reconcile: assert.fail, leaseMs: 1500 })), { code: "unavailable" })
  await turn(late(500))
  assert.equal(sent.filter(announces).length, 4)
  assert.ok(routesOf(sent).includes("POST/release"), `the requests were ${routesOf(sent)}, want a release`)
})

test("with reconcile, the program's own repetition of a claim counts as a late start", async (t) => {
  const { client, sent, turn } = scripted(t, () => grant({ takeover: false, leaseMs: 48_000 }))
  await turn(client.once("s", "k", () => 1, { reconcile: assert.fail, owner: "mine" }))
  assert.equal(sent.filter(announces).length, 1)
})

test("without reconcile, a late start is not announced", async (t) => {
  const { client, sent, turn } = scripted(t, lateStart({ lostMs: 12_000 }))
  await turn(client.once("s", "k", () => 1))
  assert.equal(sent.filter(announces).length, 0)
})

for (const [renewalMs, want] of [[4800, "ran"], [5200, "unavailable"]] as const) {
  test(`with reconcile, renewals that take ${renewalMs} ms end with: ${want}`, async (t) => {
    const respond = lateStart({ lostMs: 1 })
    const { client, turn } = scripted(t, (request) => (announces(request) ? delayed(renewalMs, grant({ leaseMs: 60_000 })) : respond(request)))
    const outcome = await turn(client.once("s", "k", () => "ran", { reconcile: assert.fail })).catch((error) => error.code)
    assert.equal(outcome, want)
  })
}
