// What an error of the work does to its key. The fake responds as a node does, and lets no test wait for a lease.
import assert from "node:assert/strict"
import { beforeEach, mock, test } from "node:test"
import { inspect } from "node:util"
import { Final, type OnceOptions } from "syllecta"
import { guard } from "syllecta/agents"
import { FakeSyllecta } from "syllecta/testing"
import { mustNotRun } from "./fixtures.js"

class Declined extends Error {}
const nothing = () => ({ happened: false as const })
const failing = (error: unknown) => (): Promise<never> => Promise.reject(error)
const [declined, lost, unknown] = [new Declined("card 4242"), new Error("socket hang up"), new Error("the bank said 504")].map(failing)
const protections = [{ reconcile: nothing }, { atMostOnce: true }, { reconcile: nothing, atMostOnce: true }]
const warn = mock.method(console, "warn", () => {})
beforeEach(() => warn.mock.resetCalls())

/** leaseAfter returns for how long the key stays locked after work has failed, or else the record's state. */
async function leaseAfter(work: () => unknown, options: OnceOptions<unknown>): Promise<number | string> {
  const fake = new FakeSyllecta()
  let thrown: unknown
  const noting = () => Promise.resolve().then(work).catch((error) => Promise.reject((thrown = error)))
  await assert.rejects(fake.once("pay", 1, noting, options), (error) => error === thrown)
  const { leaseRemainingMs, state } = await fake.get("pay", 1)
  return leaseRemainingMs ?? state
}

for (const error of [new Error("deadlock detected"), new Declined(), new SyntaxError("no JSON"), { statusCode: 402 }, "declined", null]) {
  test(`without a list, only unprotected work frees its key after ${inspect(error).split("\n")[0]}`, async () => {
    for (const options of protections) assert.equal(await leaseAfter(failing(error), options), 60_000, String(Object.keys(options)))
    assert.equal(await leaseAfter(failing(error), {}), "absent")
  })
}

test("a safe error releases the key, and every other error keeps it for a lease", async () => {
  for (const mode of [{}, ...protections]) {
    for (const [safeErrors, work, want] of [
      [[RangeError, Declined], declined, "absent"],
      [(error: unknown) => error instanceof Declined, declined, "absent"],
      [() => true, lost, "absent"],
      [() => true, failing(new Final("refused")), "completed"],
      [[Declined], unknown, 60_000],
      [[Declined], failing(new Error("wrapped", { cause: new Declined() })), 60_000],
      [[], declined, 60_000],
      [mustNotRun, declined, 60_000],
      [() => Promise.resolve(true), declined, 60_000],
      [unknown, declined, 60_000],
    ] as [never, () => unknown, unknown][]) {
      assert.equal(await leaseAfter(work, { ...mode, safeErrors }), want, `${Object.keys(mode)}: ${safeErrors}`)
    }
  }
  assert.equal(await leaseAfter(unknown, { safeErrors: [], ambiguousLeaseMs: 5000 }), 5000)
  assert.equal(warn.mock.callCount(), 0)
})

test("safeErrors does not judge the errors of reconcile", async () => {
  const fake = new FakeSyllecta()
  await fake.claim("pay", 1, { leaseMs: 1000 })
  await assert.rejects(fake.once("pay", 1, mustNotRun, { reconcile: declined, safeErrors: [Declined] }), Declined)
  assert.equal((await fake.get("pay", 1)).leaseRemainingMs, 60_000)
})

test("a tool has safe errors, too", async () => {
  const tool = guard(new FakeSyllecta(), { tool: "pay", key: () => 1, safeErrors: [Declined] }, (work: () => unknown) => work())
  await assert.rejects(tool(declined), Declined)
  await assert.rejects(tool(unknown), /504/)
  await assert.rejects(tool(mustNotRun), { code: "in_progress" })
})

test("wrong options are refused before the claim", async () => {
  const fake = new FakeSyllecta()
  for (const safeErrors of [Declined, Error, TypeError, class {}, async () => true, [() => true], ["Declined"], [undefined], true, null] as never[]) {
    await assert.rejects(fake.once("pay", 1, mustNotRun, { safeErrors }), /safeErrors must be/)
    assert.throws(() => guard(fake, { tool: "pay", key: () => 1, safeErrors }, mustNotRun), /safeErrors must be/)
  }
  await assert.rejects(fake.once("pay", 1, mustNotRun, { reconcileOthers: "false" as never }), /reconcileOthers must be/)
  assert.equal((await fake.claim("pay", 1)).lock.fence, 1)
})

for (const atMostOnce of [false, true]) {
  // Each earlier call has its work, and may have a reconcile that fails.
  for (const [name, earlier, options, want] of [
    ["an error, without a list", [[declined]], {}, "fingerprint_mismatch"],
    ["a safe error", [[declined]], { safeErrors: [Declined] }, "paid"],
    ["a lost response", [[lost]], {}, "fingerprint_mismatch"],
    ["an error that is not safe", [[unknown]], { safeErrors: [Declined] }, "fingerprint_mismatch"],
    ["a safe error and a lost response", [[declined], [lost]], { safeErrors: [Declined] }, "fingerprint_mismatch"],
    ["a lost response and a failed reconcile", [[lost], [mustNotRun, declined]], {}, "fingerprint_mismatch"],
    ["a lost response, with reconcileOthers", [[lost]], { reconcileOthers: true }, "paid"],
  ] as [string, (() => never)[][], object, string][]) {
    test(`another card after ${name}: ${want}, atMostOnce: ${atMostOnce}`, async () => {
      const fake = new FakeSyllecta()
      const pay = (fingerprint: string, work: () => unknown, reconcile = nothing) =>
        fake.once("pay", 1, work, { ...options, atMostOnce, fingerprint, reconcile, leaseMs: 5000 }).catch(({ code }) => code)
      for (const [work, reconcile] of earlier) await pay("first", work, reconcile)
      const second = () => pay("second", () => "paid", want === "paid" ? nothing : mustNotRun)
      assert.deepEqual([await second(), await second()], [want, want])
      assert.equal(await pay("first", () => "first"), want === "paid" ? "fingerprint_mismatch" : "first")
    })
  }
}
