import assert from "node:assert/strict"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { createRequire } from "node:module"
import { describe, test } from "node:test"
import { inspect } from "node:util"
import { Final, Syllecta, SyllectaError } from "syllecta"
import { mustNotRun, newKey, untilState } from "./fixtures.js"
import { checkPortable } from "./portable.js"
import { syllecta } from "./shop.js"

/** lossy is a client that loses the first successful response to each method and path. */
function lossy() {
  const lost = new Set<string>()
  return new Syllecta({
    async fetch(url, init) {
      const response = await fetch(url, init)
      const route = init.method + new URL(url).pathname
      if (!response.ok || lost.has(route)) return response
      lost.add(route)
      throw new Error("connection reset")
    },
  })
}

describe("the client", { concurrency: true }, () => {
  test("passes the checks for all runtimes", () => checkPortable({}))

  test("gives the first caller what later callers get", async () => {
    const tricky = { record: '\\"}', body: [{ body: "," }] }
    for (const [value, want] of [[undefined], [null, null], [new Date(0), "1970-01-01T00:00:00.000Z"], [tricky, tricky], ["🙂\ud83d\\ud83d", "🙂\ufffd\\ud83d"]]) {
      const key = newKey()
      assert.deepEqual([await syllecta.once("s", key, () => value), await syllecta.once("s", key, mustNotRun)], [want, want])
    }
  })

  test("survives lost responses", async () => {
    for (const atMostOnce of [false, true]) assert.equal(await lossy().once("s", newKey(), () => 1, { atMostOnce, waitMs: 0 }), 1)
    await (await lossy().lock("s", newKey())).release()
  })

  test("never repeats a DELETE, or a PUT without a token, that may have arrived", async () => {
    await assert.rejects(lossy().save("s", newKey(), {}), { code: "outcome_unknown" })
    await assert.rejects(lossy().delete("s", newKey()), { code: "outcome_unknown" })
  })

  test("saves a late value", async () => {
    const key = newKey()
    let cut = false
    const client = new Syllecta({ fetch: (url, init) => (cut && url.includes("renew") ? Promise.reject(new Error("cut")) : fetch(url, init)) })
    await client.once("s", key, async ({ signal }) => {
      cut = true
      await untilState("s", key, "lapsed")
      if (!signal.aborted) await once(signal, "abort")
      return signal.reason.code
    }, { leaseMs: 1000 })
    assert.equal(await syllecta.once("s", key, mustNotRun), "lock_lost")
  })

  test("finds that a lock is gone", async () => {
    const key = newKey()
    const lock = await syllecta.lock("s", key, { leaseMs: 0 })
    assert.equal(await syllecta.delete("s", key), true)
    await using _heir = await syllecta.lock("s", key)
    for (const call of [() => lock.renew(), () => lock.release()]) await assert.rejects(call, { code: "lock_lost", status: 409 })
    assert.ok(lock.signal.aborted)
  })

  test("waits for a holder until told to stop", async () => {
    for (const atMostOnce of [false, true]) {
      const key = newKey()
      await using lock = await syllecta.lock("s", key, { atMostOnce })
      const patient = syllecta.once("s", key, mustNotRun, { atMostOnce, waitMs: Infinity })
      await assert.rejects(syllecta.lock("s", key, { atMostOnce, waitMs: 50 }), { code: "in_progress" })
      await assert.rejects(syllecta.lock("s", key, { atMostOnce, signal: AbortSignal.timeout(50) }), { name: "TimeoutError" })
      await lock.complete({ body: "done" })
      assert.equal(await patient, "done")
      await assert.rejects(syllecta.lock("s", key, { atMostOnce }), { code: "already_completed" })
    }
  })

  test("reaches the leader through each node", async () => {
    for (const servers of process.env.SYLLECTA_SERVER!.split(",")) {
      const [client, key] = [new Syllecta({ servers }), `${newKey()} '+&ü`]
      await client.once("s", key, () => 1)
      assert.equal((await client.get("s", key)).record?.body, 1)
    }
  })

  test("trusts a certificate only with the CA file", async () => {
    const servers = process.env.TLS_SERVER
    await checkPortable({ servers, caFile: process.env.TLS_CA_FILE })
    await assert.rejects(new Syllecta({ servers, timeoutMs: 1000 }).get("s", "k"), { code: "unavailable" })
  })

  test("names what is wrong", async () => {
    const cases: [() => unknown, RegExp | object][] = [
      [() => new Syllecta({ apiKey: "" }), /SYLLECTA_API_KEY/],
      [() => new Syllecta({ servers: "localhost:4000" }), /SYLLECTA_SERVER/],
      [() => new Syllecta({ caFile: "package.json" }), /no certificate/],
      [() => new Syllecta({ apiKey: "ck_wrong" }).claim("s", "k"), { code: "invalid_api_key", status: 403, requestId: /./ }],
      // @ts-expect-error: a key is a string
      [() => syllecta.once("s", undefined, mustNotRun), /key must be a string/],
      // @ts-expect-error: the work has begun already
      [() => syllecta.once("s", "k", Promise.resolve()), /must be a function/],
      [() => syllecta.once("s", newKey(), async function* () {}), /generator/],
      [() => syllecta.claim("s", "k".repeat(513)), /key.*512/],
      [() => syllecta.claim("s", "k", { leaseMs: 30 }), /leaseMs.*1000/],
      [() => syllecta.claim("s", "k", { waitMs: NaN }), /waitMs/],
      [() => syllecta.claim("s", "k", { ttlSeconds: NaN }), /ttlSeconds/],
      [() => syllecta.claim("s", "k", { atMostOnce: true, fingerprint: "f".repeat(257) }), /fingerprint.*256/],
      [() => syllecta.save("s", "k", { json: '1,"status":500' }), SyntaxError],
    ]
    for (const [call, want] of cases) await assert.rejects(async () => call(), want)
  })

  test("keeps its API key out of logs", () => assert.doesNotMatch(inspect(syllecta, { depth: null, showHidden: true }), /ck_/))

  test("can be required as well as imported, with the same errors", async () => {
    const require = createRequire(import.meta.url)
    for (const path of Object.keys(require("syllecta/package.json").exports).filter((path) => !path.endsWith(".json"))) {
      const name = `syllecta${path.slice(1)}`
      assert.match(require.resolve(name), /cjs/)
      assert.deepEqual(Object.keys(require(name)).sort(), Object.keys(await import(name)))
    }
    const [cjs, key] = [require("syllecta"), newKey()]
    class Declined extends cjs.Final {}
    await assert.rejects(syllecta.once("s", key, () => Promise.reject(new Declined("no"))), Declined)
    await assert.rejects(new cjs.Syllecta().once("s", key, mustNotRun), (error) => error instanceof Final && !(error instanceof Declined))
    const own = syllecta.once("own", key, () => new cjs.Syllecta().lock("own", key))
    await assert.rejects(own, (error) => error instanceof SyllectaError && !(error instanceof Final) && error.code === "reentrant")
  })

  test("has the project's licence", () => assert.equal(readFileSync("../../../api/client/js/LICENSE", "utf8"), readFileSync("../../../LICENSE", "utf8")))

  test("has no dependencies, and is built with the packages of these tests", () => {
    const [client, tests] = ["node_modules/syllecta", "."].map((dir) => JSON.parse(readFileSync(`${dir}/package.json`, "utf8")))
    assert.equal(client.dependencies, undefined)
    assert.deepEqual({ ...tests.dependencies, ...client.devDependencies }, tests.dependencies)
  })
})
