// Checks that need nothing of Node, so that each runtime can run them.
import { Hono } from "hono"
import { compress } from "hono/compress"
import { timeout } from "hono/timeout"
import { Final, Syllecta, type ClientOptions } from "syllecta"
import { guard } from "syllecta/agents"
import { idempotency } from "syllecta/hono"

function expect(got: unknown, want: unknown) {
  if (JSON.stringify(got) !== JSON.stringify(want)) throw new Error(`got ${JSON.stringify(got)}, want ${JSON.stringify(want)}`)
}

export async function checkPortable(options: ClientOptions) {
  const syllecta = new Syllecta(options)
  const scope = crypto.randomUUID()
  let runs = 0
  const count = () => ++runs
  expect(await Promise.all([1, 2, 3].map(() => syllecta.once(scope, "once", count))), [1, 1, 1])

  for (const work of [() => Promise.reject(new Final("declined")), count]) {
    expect(await syllecta.once(scope, "final", work).catch((error) => error instanceof Final && error.message), "declined")
  }

  {
    await using _ = await syllecta.lock(scope, "lock")
    expect((await syllecta.get(scope, "lock")).state, "locked")
  }
  expect((await syllecta.get(scope, "lock")).state, "absent")

  const lost = syllecta.once(scope, "lost", async ({ signal }) => {
    await syllecta.delete(scope, "lost")
    while (!signal.aborted) await new Promise((resolve) => setTimeout(resolve, 25))
    throw new Error("stopped")
  }, { leaseMs: 1000 })
  expect(await lost.catch((error) => error.code), "lock_lost")

  const reconcile = () => ({ happened: true, value: "found" })
  await syllecta.once(scope, "doubt", () => Promise.reject(new Error("broken")), { reconcile, ambiguousLeaseMs: 1000 }).catch(() => {})
  expect(await syllecta.once(scope, "doubt", count, { reconcile }), "found")

  await syllecta.save(scope, "large", { json: '{"id":9007199254740993,"name":"ann"}' })
  const large = await syllecta.once<object>(scope, "large", () => ({}))
  expect(Object.values(large).map(String), ["9007199254740993", "ann"])

  const tool = guard(syllecta, { tool: scope, run: "1" }, count)
  expect([await tool(), await tool()], [2, 2])

  const gzip = (text: string) => new Blob([text]).stream().pipeThrough(new CompressionStream("gzip"))
  const app = new Hono().use(idempotency(syllecta, { scope, principal: () => "alice" })).post(async (c) => c.json([await c.req.text(), count()], 201))
  app.patch(async (c) => c.body(gzip(`${(await c.req.text()).length} ${count()}`), 200, { "content-encoding": "gzip" }))
  for (const replayed of [null, "true"]) {
    const response = await app.request("/", { method: "POST", headers: { "idempotency-key": "k" }, body: "ü" })
    expect([response.status, await response.json(), response.headers.get("idempotent-replayed")], [201, ["ü", 3], replayed])
  }

  // Each runtime has its own way to hash a long body, and to decode a response.
  const patch = (last: string) => app.request("/", { method: "PATCH", headers: { "idempotency-key": "long" }, body: "a".repeat(1_200_000) + last })
  await (await patch("a")).arrayBuffer()
  expect([await (await patch("a")).text(), (await patch("b")).status], ["1200001 4", 422])

  await checkLateStream(syllecta, scope)
}

/** checkLateStream lets a handler respond with strings and buffers, after the response of its timeout has been compressed. */
async function checkLateStream(syllecta: Syllecta, scope: string) {
  let proceed!: () => void
  const timedOut = new Promise<void>((resolve) => (proceed = resolve))
  const app = new Hono().use(compress(), idempotency(syllecta, { scope, principal: () => "alice", waitMs: 60_000 }))
  app.onError((_, c) => c.text("too slow", 504))
  app.post("/", timeout(1), async (c) => {
    await timedOut
    c.header("location", "/late")
    return c.body(new ReadableStream({
      start(controller) {
        controller.enqueue("te")
        controller.enqueue(new TextEncoder().encode("xt").buffer)
        controller.close()
      },
    }))
  })
  const send = (encoding: string) => app.request("/", { method: "POST", headers: { "idempotency-key": "late", "accept-encoding": encoding } })

  const first = await send("gzip")
  expect(first.headers.get("content-encoding"), "gzip")
  await first.arrayBuffer()
  proceed()

  const retry = await send("identity")
  expect(await retry.text(), "text")
  expect(retry.headers.get("location"), "/late")
}

export const worker = { test: (_: unknown, env: ClientOptions) => checkPortable(env) }
