// More jobs than the cluster can complete, with a scripted server and a clock that the test turns.
import assert from "node:assert/strict"
import { test, type TestContext } from "node:test"
import type { ClientOptions, OnceOptions, SyllectaError } from "syllecta"

// The client detects a blocked event loop with the clock that it finds when it loads, and then pauses in real time. On a busy
// machine, the test's clock would run far ahead during such a pause. So the client gets a clock that stands still.
const realNow = performance.now
performance.now = () => 0
const { Syllecta } = await import("syllecta")
const { idempotency } = await import("syllecta/fetch")
performance.now = realNow

type Fields = { scope: string; key: string; waitMs?: number }
type Outcome = { status?: number; [field: string]: unknown }
type Script = (kind: string, fields: Fields) => Outcome | Promise<Outcome>

const granted = { cached: false, locked: true, token: "t", fence: 1, leaseMs: 0, atMostOnce: true }
const inProgress = { cached: false, locked: false, retryAfterMs: 1500 }
const busy = { status: 503, code: "busy", retryAfterMs: 1000 }
const kinds: Record<string, string> = {
  "POST /v1/record": "claim",
  "PUT /v1/record": "save",
  "GET /v1/record": "read",
  "POST /v1/record/release": "release",
}
const logBytesPerMs = 256
const tickMs = 100
/** More claims than can be under way. */
const crowd = 600

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Import runs jobs through one client. Its server commits 256 KB each second, in order of arrival. */
class Import {
  readonly client: InstanceType<typeof Syllecta>
  /** The errors of the jobs that did not run, and of those that did. */
  readonly rejected: SyllectaError[] = []
  readonly unsaved: SyllectaError[] = []
  script: Script = () => granted
  readonly #t: TestContext
  readonly #jobs: Promise<unknown>[] = []
  readonly #committing = new Map<string, number>()
  #logFreeAt = 0

  constructor(t: TestContext, options: ClientOptions = {}) {
    this.#t = t
    t.mock.timers.enable({ apis: ["setTimeout", "Date"] })
    // With some backoffs, the last attempt begins so close to the deadline that it times out.
    t.mock.method(Math, "random", () => 0.5)
    performance.now = () => Date.now()
    t.after(() => void (performance.now = realNow))
    const fetch = (url: string, init: RequestInit): Promise<Response> =>
      new Promise((resolve, reject) => {
        init.signal!.onabort = () => reject(init.signal!.reason)
        this.#serve(new URL(url), init).then(resolve, reject)
      })
    this.client = new Syllecta({ servers: "https://cluster.invalid", apiKey: "key", batching: true, fetch, ...options })
  }

  async #serve(url: URL, { method, body }: RequestInit): Promise<Response> {
    const fields = body ? JSON.parse(String(body)) : Object.fromEntries(url.searchParams)
    if (fields.operations) {
      const operations: [string, Fields][] = fields.operations.flatMap(Object.entries)
      return Response.json({ results: await Promise.all(operations.map(([kind, fields]) => this.#commit(kind, fields))) })
    }
    const outcome = await this.#commit(kinds[`${method} ${url.pathname}`] ?? "other", fields)
    return Response.json(outcome, { status: outcome.status })
  }

  /** #commit lets a repeated operation share the log entry of the original. */
  async #commit(kind: string, fields: Fields): Promise<Outcome> {
    const id = `${kind} ${fields.scope} ${fields.key}`
    if (!this.#committing.has(id)) {
      this.#logFreeAt = Math.max(this.#logFreeAt, Date.now()) + JSON.stringify(fields).length / logBytesPerMs
      this.#committing.set(id, this.#logFreeAt)
    }
    await sleep(Math.max(1, this.#committing.get(id)! - Date.now()))
    return this.script(kind, fields)
  }

  start(count: number, work: (key: number) => unknown, options?: OnceOptions<unknown>): void {
    for (let i = 0; i < count; i++) {
      const key = this.#jobs.length
      let errors = this.rejected
      const run = (): unknown => {
        errors = this.unsaved
        return work(key)
      }
      this.#jobs.push(this.client.once("import", key, run, options).catch((error) => errors.push(error)))
    }
  }

  /** turn moves the clock until the promise settles. By default, it waits for all jobs. */
  async turn(promise: Promise<unknown> = Promise.all(this.#jobs)): Promise<void> {
    let settled = false
    void Promise.allSettled([promise]).then(() => (settled = true))
    for (;;) {
      // A job needs several turns of the event loop from its lock to its save.
      for (let turns = 0; turns < 10; turns++) await new Promise(setImmediate)
      if (settled) break
      assert.ok(Date.now() < 600_000, "the calls never end")
      this.#t.mock.timers.tick(tickMs)
    }
    await promise
  }

  async wantAllDone(): Promise<void> {
    await this.turn()
    assert.equal(this.unsaved.length, 0, `${this.unsaved.length} jobs ran and then failed: ${this.unsaved[0]}`)
    assert.equal(this.rejected.length, 0, `${this.rejected.length} claims failed: ${this.rejected[0]}`)
  }
}

for (const { name, count, bytes, workMs } of [
  { name: "batched results", count: 1500, bytes: 8000, workMs: 0 },
  { name: "slow work", count: 1500, bytes: 8000, workMs: 2000 },
  { name: "large results", count: 300, bytes: 20_000, workMs: 0 },
]) {
  test(`a burst with ${name} completes`, async (t) => {
    const jobs = new Import(t)
    jobs.start(count, () => sleep(workMs).then(() => "x".repeat(bytes)))
    await jobs.wantAllDone()
  })
}

test("a late call sheds no burst, and a nested call overtakes it", async (t) => {
  const jobs = new Import(t)
  const outer = jobs.client.once("outer", "k", () => sleep(1000).then(() => jobs.client.once("inner", "k", () => 1)))
  jobs.start(4000, () => "x".repeat(4000))
  await jobs.turn(outer)
  assert.ok(Date.now() < 30_000, `the outer job took ${Date.now()} ms`)
  await jobs.turn(sleep(31_000 - Date.now()))
  jobs.start(1, () => 1)
  await jobs.wantAllDone()
})

test("old claims are shed in a surge, and the line is gone soon after it", async (t) => {
  const jobs = new Import(t)
  for (let second = 0; second < 90; second++) {
    jobs.start(second < 60 ? 200 : 10, () => "x".repeat(4000))
    await jobs.turn(sleep(1000))
  }
  await jobs.turn()
  assert.equal(jobs.unsaved.length, 0)
  assert.ok(Date.now() < 95_000, `the last job ended after ${Date.now()} ms`)
  assert.equal(jobs.rejected[0].code, "unavailable")
  assert.equal(jobs.rejected[0].cause.code, "busy")
})

test("a signal ends the wait for a slot, and the claim is never sent", async (t) => {
  const jobs = new Import(t)
  const keys = new Set<string>()
  jobs.script = (_, { key }) => {
    keys.add(key)
    return sleep(500).then(() => granted)
  }
  jobs.start(crowd, () => 1)
  const abort = new AbortController()
  setTimeout(() => abort.abort(), tickMs)
  await assert.rejects(jobs.turn(jobs.client.claim("s", "aborted", { signal: abort.signal })), { name: "AbortError" })
  await jobs.turn(jobs.client.flush())
  assert.equal(Date.now(), tickMs)
  await jobs.wantAllDone()
  assert.equal(keys.has("aborted"), false)
})

test("a burst fails in time during an outage", async (t) => {
  const jobs = new Import(t)
  jobs.script = () => ({ status: 503, code: "no_leader" })
  jobs.start(2 * crowd, () => 1)
  await jobs.turn()
  assert.equal(jobs.rejected.length, 2 * crowd)
  assert.ok(Date.now() < 16_000, `the calls took ${Date.now()} ms`)
})

test("a save that gets no slot goes on in the background", async (t) => {
  const jobs = new Import(t)
  jobs.script = (kind) => (kind === "save" ? new Promise(() => {}) : granted)
  jobs.start(40, () => "x".repeat(33_000))
  await jobs.turn()
  assert.equal(jobs.unsaved.length, 40)
  const saved = new Set<string>()
  jobs.script = (kind, { key }) => {
    if (kind === "save") saved.add(key)
    return granted
  }
  await jobs.turn(jobs.client.flush())
  assert.equal(saved.size, 40)
})

test("a burst of nested calls completes", async (t) => {
  const jobs = new Import(t)
  jobs.start(crowd, (key) => jobs.client.once("inner", key, () => 1))
  await jobs.wantAllDone()
})

for (const batching of [true, false, undefined]) {
  test(`claims that wait for a holder leave slots for others, with batching: ${batching}`, async (t) => {
    const jobs = new Import(t, { batching })
    jobs.script = (_, { scope, waitMs = 0 }) => (scope === "import" ? sleep(waitMs).then(() => inProgress) : granted)
    jobs.start(crowd, () => 1, { waitMs: 10_000 })
    await jobs.turn(jobs.client.claim("inner", "k"))
    assert.ok(Date.now() < 5000, `the claim took ${Date.now()} ms`)
    await jobs.turn()
  })
}

test("the wait for a slot does not use up the wait for a holder", async (t) => {
  const jobs = new Import(t)
  jobs.script = (_, { scope, waitMs }) => {
    if (scope === "import") return Date.now() < 5000 ? busy : granted
    return waitMs ? granted : inProgress
  }
  jobs.start(crowd, () => 1)
  await jobs.turn(jobs.client.lock("contended", "k", { waitMs: 3000 }))
  await jobs.wantAllDone()
})

test("only the claim of a batch that gets busy is repeated", async (t) => {
  const jobs = new Import(t)
  const claimed: string[] = []
  jobs.script = (kind, { key }) => {
    if (kind === "claim") claimed.push(key)
    return key === "1" && Date.now() < 1000 ? busy : granted
  }
  jobs.start(2, () => 1)
  await jobs.wantAllDone()
  assert.deepEqual(claimed.sort(), ["0", "1", "1"])
})

test("a claim is not repeated after busy if its caller has left", async (t) => {
  const jobs = new Import(t)
  const abort = new AbortController()
  let claims = 0
  jobs.script = () => {
    claims++
    abort.abort()
    return busy
  }
  jobs.start(2, () => 1, { signal: abort.signal })
  await jobs.turn(sleep(5000))
  assert.equal(claims, 2)
})

for (const { name, request, takesMs, copied } of [
  { name: "a slow save is sent only once", request: "complete", takesMs: 2500, copied: false },
  { name: "a save is still hedged if the node stays silent", request: "complete", takesMs: 4000, copied: true },
  { name: "a slow renewal is still hedged", request: "renew", takesMs: 2500, copied: true },
] as const) {
  test(`after busy, ${name}`, async (t) => {
    const jobs = new Import(t)
    let claims = 0
    let requests = 0
    jobs.script = (kind) => {
      if (kind === "claim") return ++claims === 2 ? busy : granted
      requests++
      return sleep(takesMs).then(() => granted)
    }
    const held = jobs.client.claim("s", "held")
    await jobs.turn(held)
    const { lock } = await held
    await jobs.turn(Promise.all([jobs.client.claim("s", "rejected"), sleep(tickMs).then(() => lock[request]())]))
    assert.equal(requests > 1, copied, `${requests} requests`)
  })
}

for (const { name, first, withdrawn } of [
  { name: "a claim that only got busy is not withdrawn", first: () => busy, withdrawn: 0 },
  { name: "a repeated claim that ends in busy is withdrawn", first: () => Promise.reject(new Error("reset")), withdrawn: 2 },
  { name: "a hedged claim that ends in busy is withdrawn", first: () => new Promise<Outcome>(() => {}), withdrawn: 2 },
]) {
  test(name, async (t) => {
    const jobs = new Import(t)
    const released = new Set<string>()
    let claims = 0
    jobs.script = (kind, { key }) => {
      if (kind === "claim") return ++claims <= 2 ? first() : busy
      if (kind === "release") released.add(key)
      return { ok: true }
    }
    jobs.start(2, () => 1)
    await jobs.turn()
    await jobs.turn(jobs.client.flush())
    assert.equal(jobs.rejected.length, 2)
    assert.equal(released.size, withdrawn)
  })
}

/** timeOfSmallJob runs jobs of another scope, and returns how many milliseconds they took. */
async function timeOfSmallJob(jobs: Import, count = 1): Promise<number> {
  const began = Date.now()
  const orders = Array.from({ length: count }, (_, i) => jobs.client.once("orders", `${began}-${i}`, () => 1))
  await jobs.turn(Promise.all(orders))
  return Date.now() - began
}

test("a small job passes the failing saves of another scope", async (t) => {
  const jobs = new Import(t)
  jobs.script = (kind, { scope }) => (kind === "save" && scope === "import" ? { status: 500 } : granted)
  jobs.start(40, () => "x".repeat(33_000))
  await jobs.turn(sleep(5000))
  const tookMs = await timeOfSmallJob(jobs)
  const manyTookMs = await timeOfSmallJob(jobs, 50)
  jobs.script = () => granted
  await jobs.turn()
  await jobs.turn(jobs.client.flush())
  assert.ok(tookMs < 600, `the small job took ${tookMs} ms`)
  assert.ok(manyTookMs < 2000, `more jobs than the reserve takes took ${manyTookMs} ms`)
})

test("a small job passes the burst of another scope", async (t) => {
  const jobs = new Import(t)
  jobs.start(2500, () => "x".repeat(4000))
  for (let i = 0; i < 3; i++) {
    const tookMs = await timeOfSmallJob(jobs)
    assert.ok(tookMs < 12_000, `the small job took ${tookMs} ms, and the burst takes 40 s`)
  }
  await jobs.wantAllDone()
})

for (const { name, newScopes, nested } of [
  { name: "a new scope for each job", newScopes: true, nested: false },
  { name: "nested calls", newScopes: false, nested: true },
  { name: "nested calls from new scopes", newScopes: true, nested: true },
]) {
  test(`the reserve starts little work while saves wait, with ${name}`, async (t) => {
    const jobs = new Import(t)
    const saved = sleep(9000).then(() => granted)
    jobs.script = (kind) => (kind === "save" ? saved : granted)
    const large = (): string => "x".repeat(33_000)
    const results: Promise<unknown>[] = Array.from({ length: 36 }, (_, i) => jobs.client.once(nested ? "inner" : `first-${i}`, i, large))
    await jobs.turn(sleep(5000))

    let started = 0
    for (let i = 100; i < 200; i++) {
      const work = (): unknown => {
        started++
        return nested ? jobs.client.once("inner", i, () => 1) : 1
      }
      results.push(jobs.client.once(newScopes ? `outer-${i}` : "outer", i, work))
      if (i % 10 === 9) await jobs.turn(sleep(300))
    }
    const startedEarly = started
    await jobs.turn(Promise.all(results))
    const limit = nested ? 64 : 0 // the reserve closes when 32 scopes wait, and may have 32 more claims under way by then
    assert.ok(startedEarly <= limit, `${startedEarly} jobs started while saves waited, want at most ${limit}`)
  })
}

test("the failing saves of several scopes leave a part of the reserve for a small job", async (t) => {
  const jobs = new Import(t)
  jobs.script = (kind, { scope }) => (kind === "save" && scope !== "orders" ? { status: 500 } : granted)
  const results = Promise.allSettled(Array.from({ length: 40 }, (_, i) => jobs.client.once(`large-${i % 10}`, i, () => "x".repeat(33_000))))
  await jobs.turn(sleep(5000))
  const tookMs = await timeOfSmallJob(jobs)
  jobs.script = () => granted
  await jobs.turn(results)
  await jobs.turn(jobs.client.flush())
  assert.ok(tookMs < 600, `the small job took ${tookMs} ms`)
})

/** failingOpen returns a function that sends a request through a middleware with failOpen, and reports whether the handler ran. */
function failingOpen({ client }: Import): (key: string) => Promise<boolean> {
  return async (key) => {
    let ran = false
    const handle = idempotency(client, { scope: "import", principal: () => "customer", failOpen: true }, () => {
      ran = true
      return new Response("done")
    })
    const response = await handle(new Request("https://shop.invalid/", { method: "POST", headers: { "idempotency-key": key } }))
    await response.text()
    return ran
  }
}

test("with failOpen, a shed claim is sent once, and a replay does not run again", async (t) => {
  const jobs = new Import(t)
  const send = failingOpen(jobs)
  let record: Fields | undefined
  jobs.script = (kind, fields) => {
    if (kind === "save") record = fields
    return granted
  }
  await jobs.turn(send("old"))

  let newClaims = 0
  jobs.script = (_, { key }) => {
    if (key.endsWith(":new")) newClaims++
    return key.endsWith(":old") ? { cached: true, record } : busy
  }
  const requests: Promise<boolean>[] = []
  for (let second = 0; second < 18; second++) {
    jobs.start(second === 0 ? 2 * crowd : 100, () => 1)
    if (second === 8) requests.push(send("old"), send("new"))
    await jobs.turn(sleep(1000))
  }
  await jobs.turn()
  assert.equal(await requests[0], false, "the replay ran again")
  assert.equal(await requests[1], true, "the new request did not run")
  assert.equal(newClaims, 1)
})

test("with failOpen, a shed claim gives its lock back while saves pile up", async (t) => {
  const jobs = new Import(t)
  const requests: string[] = []
  jobs.script = (kind, { key }) => {
    if (key.endsWith(":new")) requests.push(kind)
    return granted
  }
  jobs.start(2200, () => sleep(3000).then(() => "x".repeat(8000)))
  await jobs.turn(sleep(6000))
  const ran = failingOpen(jobs)("new")
  await jobs.turn(sleep(35_000))
  jobs.start(2, () => 1) // the line still grows, so the old claim is shed
  await jobs.wantAllDone()
  assert.equal(await ran, true)
  assert.equal(requests.includes("release"), true)
  assert.equal(requests.includes("save"), false)
})

test("failOpen loses no time during an outage", async (t) => {
  const jobs = new Import(t)
  await timeOfSmallJob(jobs)
  jobs.script = () => ({ status: 503, code: "no_leader" })
  jobs.start(3 * crowd, () => 1)
  await jobs.turn(failingOpen(jobs)("new"))
  assert.ok(Date.now() < 20_000, `the request ended after ${Date.now()} ms`)
  await jobs.turn()
})

test("unbatched claims that an outage has swallowed do not block later calls", async (t) => {
  const jobs = new Import(t, { batching: false, timeoutMs: 3000 })
  jobs.script = (_, { key }) => (key === "later" ? granted : new Promise(() => {}))
  jobs.start(crowd, () => 1)
  await jobs.turn(sleep(10_000))
  await jobs.turn(jobs.client.once("import", "later", () => 1))
  assert.ok(Date.now() < 11_000, `the later job ended after ${Date.now()} ms`)
  jobs.script = () => ({ cached: false, state: "absent" })
  await jobs.turn()
  await jobs.turn(jobs.client.flush())
})

test("a claim that is rejected in the reserve waits for its turn", async (t) => {
  const jobs = new Import(t)
  jobs.script = (_, { scope }) => (scope === "orders" && Date.now() < 25_000 ? busy : granted)
  jobs.start(400, () => "x".repeat(20_000))
  await jobs.turn(sleep(2000))
  await assert.doesNotReject(timeOfSmallJob(jobs))
  await jobs.wantAllDone()
})

test("a scope that fills the regular slots gets none of the reserve", async (t) => {
  const jobs = new Import(t)
  const saving = new Set<string>()
  jobs.script = (kind, { key }) => {
    if (kind !== "save") return granted
    saving.add(key)
    return { status: 500 }
  }
  jobs.start(40, () => "x".repeat(33_000))
  await jobs.turn(sleep(6000))
  jobs.script = () => granted
  await jobs.turn()
  await jobs.turn(jobs.client.flush())
  assert.equal(saving.size, 32)
})
