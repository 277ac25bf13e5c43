// What an error of the work does to its key. The fake responds as a node does, and lets no test wait for a lease.
import assert from "node:assert/strict"
import { beforeEach, mock, test } from "node:test"
import { brotliDecompressSync, gunzipSync } from "node:zlib"
import axios from "axios"
import { Final, type OnceOptions } from "syllecta"
import { guard } from "syllecta/agents"
import { FakeSyllecta } from "syllecta/testing"
import { z } from "zod"
import { listen, mustNotRun } from "./fixtures.js"

class Declined extends Error {}
const page = "<html><h1>504 Gateway Time-out</h1></html>"
const bank = await listen((_, res) => res.writeHead(504).end(page))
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

test("a parser's error is ambiguous, and a refusal of the program's input is not", async () => {
  const parse = () => fetch(bank).then((response) => response.json())
  for (const work of [
    parse,
    () => parse().catch((cause) => Promise.reject(new Error("not charged", { cause }))),
    () => parse().catch(({ message }) => Promise.reject(new Error(`not charged: ${message}`))),
    () => axios.get(bank, { proxy: false, validateStatus: null, responseType: "json", transitional: { silentJSONParsing: false } }),
    () => JSON.parse(""),
    () => gunzipSync(page),
    () => brotliDecompressSync(page),
    () => new TextDecoder("utf-8", { fatal: true }).decode(Uint8Array.of(255)),
    failing(new Error("Unexpected close tag\nLine: 0\nColumn: 17\nChar: >")),
  ]) {
    for (const options of protections) assert.equal(await leaseAfter(work, options), 60_000, String(work))
  }
  for (const work of [() => z.number().parse("ten"), () => BigInt("ten"), () => new URL("ten")]) {
    assert.equal(await leaseAfter(work, { atMostOnce: true }), "absent", String(work))
  }
})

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
  assert.equal((await fake.get("pay", 1)).leaseRemainingMs, 1000)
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

test("an unknown error that frees a protected key gets one warning in each scope", async () => {
  const fake = new FakeSyllecta()
  for (const key of [1, 2]) {
    await assert.rejects(fake.once("plain", key, declined))
    await assert.rejects(fake.once("ambiguous", key, lost, { atMostOnce: true }))
    for (const [i, options] of protections.entries()) await assert.rejects(fake.once(`pay${i}`, key, declined, options))
  }
  const warnings = warn.mock.calls.map(({ arguments: [text] }) => text)
  assert.deepEqual(warnings.map((text) => /"(\w+)".*Declined.*safeErrors/.exec(text)?.[1]), ["pay0", "pay1", "pay2"])
  assert.doesNotMatch(warnings.join(), /4242/)
})

for (const atMostOnce of [false, true]) {
  // Each earlier call has its work, and may have a reconcile that fails.
  for (const [name, earlier, options, want] of [
    ["a decline", [[declined]], {}, "paid"],
    ["a safe error", [[declined]], { safeErrors: [Declined] }, "paid"],
    ["a decline and a failed reconcile", [[declined], [mustNotRun, lost]], {}, "paid"],
    ["a lost response", [[lost]], {}, "fingerprint_mismatch"],
    ["an error that is not safe", [[unknown]], { safeErrors: [Declined] }, "fingerprint_mismatch"],
    ["a decline and a lost response", [[declined], [lost]], {}, "fingerprint_mismatch"],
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
