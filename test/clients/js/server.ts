// The servers that ../doc.go describes. The argument names the framework.
import { createServer, type RequestListener } from "node:http"
import type { AddressInfo } from "node:net"
import { Readable } from "node:stream"
import { Syllecta } from "syllecta"

const syllecta = new Syllecta({ timeoutMs: 60_000 })
const maxBodyBytes = 4 << 20
const paths = Object.entries({
  "/plain": {},
  "/required": { required: true },
  "/wait": { waitMs: 60_000 },
  "/keep": { keepServerErrors: true },
  "/open": { failOpen: true },
  "/again": { leaseMs: 2000, atMostOnce: false },
  "/most": { leaseMs: 2000 },
  "/named": { releaseStatuses: [408, 502] },
  "/put": { methods: ["PUT", "DELETE"] },
}).map(([path, options]) => ({ path, scope: "http", docsUrl: "https://example.com/idempotency", ...options }))

async function scriptOf(url: unknown, body: unknown) {
  const script = await (await fetch(url as string, { method: "POST", body: body as BodyInit })).json()
  if (script.throw) throw new Error("the script says so")
  const { status, stream } = script as { status: number; stream: boolean }
  return { status, stream, headers: new Headers(script.headers), body: Buffer.from(script.body ?? "", "base64") }
}

const frameworks: Record<string, () => Promise<RequestListener>> = {
  async express() {
    const { default: express } = await import("express")
    const { idempotency } = await import("syllecta/express")
    const app = express()
    for (const { path, ...options } of paths) app.use(path, idempotency(syllecta, { ...options, principal: (req) => req.get("x-user")! }))
    app.use(express.raw({ type: () => true, limit: maxBodyBytes }), async (req, res) => {
      const { status, headers, body, stream } = await scriptOf(req.get("x-script"), req.body)
      res.status(status).setHeaders(headers)
      if (stream) Readable.from([body]).pipe(res)
      else res.send(body)
    })
    return app
  },

  async fastify() {
    const { fastify } = await import("fastify")
    const { idempotency } = await import("syllecta/fastify")
    const app = fastify({ bodyLimit: maxBodyBytes })
    app.removeAllContentTypeParsers()
    app.addContentTypeParser("*", { parseAs: "buffer" }, (_, body, done) => done(null, body))
    for (const { path, ...options } of paths) {
      app.register(async (routes) => {
        routes.register(idempotency(syllecta, { ...options, principal: (request) => request.headers["x-user"] as string }))
        routes.all(`${path}*`, async (request, reply) => {
          const { status, headers, body, stream } = await scriptOf(request.headers["x-script"], request.body)
          reply.code(status).headers(Object.fromEntries(headers))
          return stream ? Readable.from([body]) : body
        })
      })
    }
    await app.ready()
    return app.routing
  },

  async hono() {
    const { Hono } = await import("hono")
    const { getRequestListener } = await import("@hono/node-server")
    const { idempotency } = await import("syllecta/hono")
    const app = new Hono()
    for (const { path, ...options } of paths) app.use(`${path}/*`, idempotency(syllecta, { ...options, principal: (c) => c.req.header("x-user")! }))
    app.all("*", async (c) => {
      const { status, headers, body, stream } = await scriptOf(c.req.header("x-script"), await c.req.arrayBuffer())
      return new Response(stream ? new Blob([body]).stream() : body.length > 0 ? body : null, { status, headers })
    })
    return getRequestListener(app.fetch)
  },
}

const server = createServer(await frameworks[process.argv[2]]())
server.listen(0, "127.0.0.1", () => console.log(`http://127.0.0.1:${(server.address() as AddressInfo).port}`))
process.stdin.on("end", () => process.exit()).resume()
