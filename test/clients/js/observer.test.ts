import assert from "node:assert/strict"
import { test } from "node:test"
import { Final, Syllecta, type Observation, type Observer } from "syllecta"
import { idempotency } from "syllecta/fetch"
import { newKey, untilState } from "./fixtures.js"

class Declined extends Error {}

function observed(observer?: Observer) {
  const seen: Observation[] = []
  const client = new Syllecta({ timeoutMs: 60_000, observer: observer ?? ((observation) => seen.push(observation)) })
  return { client, seen, outcomes: () => seen.map(({ outcome }) => outcome) }
}

const safe = { safeErrors: [Declined], ambiguousLeaseMs: 1000 }
const cases = {
  "a retry": [{}, undefined, ["ran", "replayed"]],
  "a plain failure": [{}, new Error("timeout"), ["ran", "ran"]],
  "a final failure": [{}, new Final("out of stock"), ["ran", "replayed"]],
  "a safe failure": [safe, new Declined(), ["ran", "ran"]],
  "an ambiguous failure": [safe, new Error("timeout"), ["in_doubt", "took_over"]],
  "a found charge": [{ ...safe, reconcile: () => ({ happened: true, value: 1 }) }, new Error("timeout"), ["in_doubt", "took_over"]],
  "a key that blocks": [{ ...safe, atMostOnce: true, waitMs: 0 }, new Error("timeout"), ["in_doubt", "refused"]],
}

for (const [name, [options, failure, want]] of Object.entries(cases)) {
  test(`the outcomes of ${name}`, async () => {
    const { client, seen, outcomes } = observed()
    const key = newKey()
    const thrown = await client.once("s", key, () => (failure ? Promise.reject(failure) : 1), options).then(() => undefined, (error) => error)
    await client.once("s", key, () => 1, options).catch(() => {})

    assert.deepEqual(outcomes(), want)
    const [first, second] = seen
    assert.deepEqual([first.scope, first.key, first.error], ["s", key, thrown])
    assert.ok(first.startedAt <= first.workStartedAt && first.workStartedAt <= first.endedAt)
    assert.equal(second.workStartedAt === undefined, ["replayed", "refused"].includes(second.outcome))
  })
}

test("an observer that throws or rejects changes nothing, and is logged once", async (t) => {
  for (const observer of [() => assert.fail("broken"), async () => assert.fail("broken")]) {
    const warn = t.mock.method(console, "warn", () => {})
    const { client } = observed(observer)
    const key = newKey()
    assert.equal(await client.once("s", key, () => 1), 1)
    assert.equal(await client.once("s", key, () => 2), 1)
    await client.get("s", key) // a rejection takes a few ticks
    assert.equal(warn.mock.callCount(), 1)
    warn.mock.restore()
  }
})

test("a call for the function's own key still fails at once", async () => {
  const { client } = observed()
  const key = newKey()
  await assert.rejects(client.once("s", key, () => client.once("s", key, () => 1, { waitMs: 600_000 })), { code: "reentrant" })
})

const request = (key: string, body = "a") => new Request("http://shop/pay", { method: "POST", headers: { "idempotency-key": key }, body })

test("the observer gets each protected request", async () => {
  const { client, outcomes } = observed()
  const handler = idempotency(client, { scope: "s", principal: () => "ann" }, () => new Response("paid"))
  const key = newKey()
  for (const each of [request(key), request(key), request(key, "b"), new Request("http://shop/pay", { method: "POST" })]) {
    await (await handler(each)).text()
  }
  assert.deepEqual(outcomes(), ["ran", "replayed", "refused"])
})

test("a blocked key is logged with its owner, and its 409 says so", async (t) => {
  const warn = t.mock.method(console, "warn", () => {})
  const { client, seen, outcomes } = observed()
  const options = { scope: "s", principal: () => "ann", atMostOnce: true, releaseStatuses: [], leaseMs: 2000 }
  const handler = idempotency(client, options, () => new Response(null, { status: 500 }))
  const key = newKey()
  await handler(request(key))
  await untilState("s", seen[0].key, "lapsed")
  const retry = await handler(request(key))

  assert.deepEqual([retry.status, (await retry.json()).code], [409, "outcome_unknown"])
  assert.deepEqual(outcomes(), ["in_doubt", "refused"])
  const { owner } = await client.get("s", seen[0].key)
  assert.equal(warn.mock.callCount(), 2)
  const lines = warn.mock.calls.map((call) => call.arguments[0])
  for (const line of lines) assert.ok(line.includes(seen[0].key), line)
  assert.ok(lines[0].includes(owner), lines[0])
})
