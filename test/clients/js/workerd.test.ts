// A Cloudflare Worker stops when its caller disconnects or has a response. The work must still end, and its result must be saved.
import assert from "node:assert/strict"
import { execFileSync, spawn } from "node:child_process"
import { once } from "node:events"
import { cpSync, writeFileSync } from "node:fs"
import { request } from "node:http"
import { resolve } from "node:path"
import { createInterface } from "node:readline"
import { after, describe, test } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { latch, listen, newKey, post, until } from "./fixtures.js"

const bin = (name: string) => resolve("runtimes/node_modules/.bin", name)
/** The time that workerd gets to notice that a caller has left. A Worker that keeps running shows no sign of it. */
const noticeMs = 1000

type Order = { id: string; effects: string[]; proceed: ReturnType<typeof latch> }
const orders = new Map<string, Order>()

function newOrder(): Order {
  const order = { id: newKey(), effects: [], proceed: latch() }
  orders.set(order.id, order)
  return order
}

const backend = await listen(async (req, res) => {
  const [, effect, id] = req.url!.split("/")
  const order = orders.get(id)!
  order.effects.push(effect)
  await order.proceed
  res.end(JSON.stringify({ id }))
})

async function startWorker() {
  const cwd = "dist/workerd"
  for (const name of ["workerd-app.js", "copied"]) cpSync(`dist/${name}`, `${cwd}/${name}`, { recursive: true })
  cpSync("dist/workerd-shop.js", `${cwd}/shop.js`)
  writeFileSync(`${cwd}/bank.js`, 'export { bank } from "./shop.js"')
  execFileSync(bin("bun"), ["build", "workerd-app.js", "--external=node:*", "--external=cloudflare:*", "--outfile=bundle.js"], { cwd })
  writeFileSync(`${cwd}/config.capnp`, `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      sockets = [(name = "http", address = "127.0.0.1:0", service = "main")],
      services = [
        (name = "internet", network = (allow = ["local"])),
        (name = "main", worker = (compatibilityDate = "2025-06-01", modules = [(name = "main", esModule = embed "bundle.js")], bindings = [
          (name = "backend", text = "${backend}"),
          (name = "servers", fromEnvironment = "SYLLECTA_SERVER"),
          (name = "apiKey", fromEnvironment = "SYLLECTA_API_KEY")]))]);`)
  const workerd = spawn(bin("workerd"), ["serve", "config.capnp", "--control-fd=1"], { cwd, stdio: ["ignore", "pipe", "inherit"] })
  const [line] = await once(createInterface(workerd.stdout), "line")
  return { workerd, origin: `http://127.0.0.1:${JSON.parse(line).port}` }
}

const { workerd, origin } = await startWorker()
const send = (path: string, { id }: Order) => post(origin + path, id, { body: JSON.stringify({ id }) })

/** leave resets the connection while the order's first effect is running. */
async function leave(path: string, { id, effects }: Order) {
  const headers = { "idempotency-key": id, "content-type": "application/json" }
  const call = request(origin + path, { method: "POST", headers, agent: false })
  call.on("error", () => {}) // the reset
  call.end(JSON.stringify({ id }))
  if (path === "/during-stream") await once(call, "response")
  await until(() => effects.length > 0)
  call.socket!.resetAndDestroy()
  await sleep(noticeMs)
}

/** checkReplay retries until the first request has ended, and checks that only that request has booked the shipment. */
async function checkReplay(path: string, order: Order) {
  let retry!: Response
  await until(async () => {
    retry = await send(path, order)
    return retry.ok
  })
  assert.deepEqual(order.effects, ["book"])
  assert.equal(retry.headers.get("idempotent-replayed"), "true")
  return retry
}

describe("in workerd", { concurrency: true }, () => {
  after(() => workerd.kill("SIGKILL"))

  test("the README's payment marks the order as paid, although the customer has left", async () => {
    const order = newOrder()

    await leave("/pay", order)
    order.proceed.open()

    await until(() => order.effects.includes("markPaid"))
    const retry = await send("/pay", order)
    assert.equal(await retry.json(), order.id)
    assert.deepEqual(order.effects, ["charge", "markPaid"])
  })

  for (const path of ["/shipments", "/defaults", "/fetch", "/before-stream"]) {
    test(`${path}: the response is saved, although the caller has left`, async () => {
      const order = newOrder()
      await leave(path, order)
      order.proceed.open()

      const retry = await checkReplay(path, order)

      assert.deepEqual(await retry.json(), { id: order.id })
    })
  }

  test("a stream that outlasts its caller blocks the key", async () => {
    const order = newOrder()
    await leave("/during-stream", order)

    await until(async () => (await (await send("/during-stream", order)).json()).code === "outcome_unknown")

    assert.deepEqual(order.effects, ["book"])
  })

  test("a caller who stays gets a stream while it grows", async () => {
    const order = newOrder()
    const response = await send("/during-stream", order)
    order.proceed.open()
    assert.deepEqual(await response.json(), { id: order.id })
  })

  for (const path of ["/timeout-before", "/timeout-after", "/timeout-compressed"]) {
    test(`${path}: the late response is saved`, async () => {
      const order = newOrder()
      const first = await send(path, order)
      assert.equal(first.status, 504)
      await sleep(noticeMs)
      order.proceed.open()

      const retry = await checkReplay(path, order)

      assert.deepEqual(await retry.json(), { id: order.id })
      assert.equal(retry.headers.get("location"), "/shipments/1")
    })
  }
})
