// The Worker of workerd.test.ts: the README's examples, and other handlers that a caller can leave.
import type { Context } from "hono"
import { compress } from "hono/compress"
import { streamText } from "hono/streaming"
import { timeout } from "hono/timeout"
import { idempotency as forFetch } from "syllecta/fetch"
import { idempotency as forHono } from "syllecta/hono"
import { app } from "./copied/readme-hono.js"
import { respond } from "./copied/readme-workers.js"
import { carrier, syllecta, userOf } from "./shop.js"

const options = { scope: "shipments", principal: userOf, leaseMs: 5000 }
const protect = forHono(syllecta, options)
const book = async (c: Context) => carrier.book(await c.req.json())

function streamSlowly(c: Context, work: () => unknown) {
  return streamText(c, async (stream) => {
    await stream.write(" ")
    const text = JSON.stringify(await work())
    for (const part of text.match(/.{1,10}/g)!) {
      await stream.sleep(60)
      await stream.write(part)
    }
  })
}

async function createShipment(c: Context) {
  const shipment = await book(c)
  c.header("Location", "/shipments/1")
  return c.json(shipment)
}

const wrapped = forFetch(syllecta, options, async (request) => Response.json(await carrier.book(await request.json())))

app.post("/pay", async (c) => respond(await c.req.json(), "visa", c.executionCtx))
app.post("/defaults", protect, createShipment)
app.post("/fetch", (c) => wrapped(c.req.raw, c.env, c.executionCtx))
app.post("/during-stream", protect, (c) => streamSlowly(c, () => book(c)))
app.post("/before-stream", protect, async (c) => {
  const shipment = await book(c)
  return streamSlowly(c, () => shipment)
})
app.post("/timeout-before", timeout(2000), protect, createShipment)
app.post("/timeout-after", protect, timeout(2000), createShipment)
app.post("/timeout-compressed", protect, compress(), timeout(2000), createShipment)

export default app
