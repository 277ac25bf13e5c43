// The servers for callers who leave, as ../doc.go describes them. The first argument names the framework.
// The second one, "before" or "after", adds a compressor on that side of the middleware.
import { execFileSync } from "node:child_process"
import { once } from "node:events"
import { cpSync, createReadStream, mkdirSync, rmSync, writeFileSync } from "node:fs"
import { readFile } from "node:fs/promises"
import { createServer, type Server } from "node:http"
import { createServer as createHTTP2Server } from "node:http2"
import { createRequire } from "node:module"
import type { AddressInfo } from "node:net"
import { Readable } from "node:stream"
import { pipeline } from "node:stream/promises"
import { fileURLToPath } from "node:url"
import type { FastifyReply } from "fastify"
import { bankResponse, chunks, inOrder, newClient, nodeStream, options, order, plainText, reportLeaving, run, webStream } from "./leaving-script.js"

const compressorSide = process.argv[3]
const declined = () => Object.assign(new Error("declined"), { statusCode: 402 })
const failure = () => new Error("the handler fails on purpose")

async function expressServer(): Promise<Server> {
  const { default: express } = await import("express")
  const { idempotency } = await import("syllecta/express")
  const app = express().set("env", "production")
  const compression = createRequire(import.meta.url)("compression")
  app.use(inOrder(idempotency(newClient(), options), compression({ threshold: 0 }), compressorSide))
  app.use(express.json(), async (req, res, next) => {
    res.locals.script = req.get("x-script")
    res.locals.file = await run(res.locals.script)
    res.set(order)
    next()
  })
  app.post("/json", (_, res) => res.status(201).json({ paid: true }))
  app.post("/empty", (_, res) => res.sendStatus(204))
  app.post("/redirect", (_, res) => res.redirect(303, "/orders/7"))
  app.post("/file", (_, res) => res.sendFile(res.locals.file))
  app.post("/file/download", (_, res, next) => res.download(res.locals.file, (error) => error && next(error)))
  app.post("/large", async (_, res) => res.type("text").send(await readFile(res.locals.file)))
  app.post("/stream", (_, res) => nodeStream(res.locals.script).pipe(res.type("text")))
  app.post("/stream/pipeline", (_, res) => pipeline(nodeStream(res.locals.script), res.type("text")))
  app.post("/stream/web", (_, res) => pipeline(webStream(chunks(res.locals.script)), res.type("text")))
  app.post("/stream/write", async (_, res) => {
    res.type("text")
    for await (const chunk of chunks(res.locals.script)) {
      if (res.destroyed) break
      res.write(chunk)
    }
    res.end()
  })
  app.post("/bank", (_, res) => Readable.from(bankResponse(res.locals.script, (status) => res.status(status))).pipe(res.type("text")))
  app.post("/error", () => Promise.reject(declined()))
  app.post("/failure", () => Promise.reject(failure()))
  return createServer(app)
}

async function fastifyServer(http2: boolean): Promise<Server> {
  const { fastify } = await import("fastify")
  const { idempotency } = await import("syllecta/fastify")
  const { default: compress } = await import("@fastify/compress")
  const app = fastify({ http2 })
  for (const plugin of inOrder(idempotency(newClient(), options), compress, compressorSide)) await app.register(plugin, { threshold: 0 })
  const route = (path: string, respond: (reply: FastifyReply, file: string, script: unknown) => unknown) =>
    app.post(path, async (request, reply) => {
      const script = request.headers["x-script"]
      const file = await run(script)
      reply.headers(order)
      return respond(reply, file, script)
    })
  route("/json", (reply) => {
    reply.code(201)
    return { paid: true }
  })
  route("/empty", (reply) => reply.code(204).send())
  route("/redirect", (reply) => reply.redirect("/orders/7", 303))
  route("/file", (reply, file) => reply.headers(plainText).send(createReadStream(file)))
  route("/large", async (reply, file) => reply.headers(plainText).send(await readFile(file)))
  route("/stream", (reply, _, script) => reply.headers(plainText).send(nodeStream(script)))
  route("/stream/web", (reply, _, script) => reply.headers(plainText).send(webStream(chunks(script))))
  route("/stream/response", (_, __, script) => new Response(webStream(chunks(script)), { headers: plainText }))
  const fromBank = (reply: FastifyReply, script: unknown) => bankResponse(script, (status) => reply.code(status))
  route("/bank", (reply, _, script) => reply.headers(plainText).send(Readable.from(fromBank(reply, script))))
  route("/bank/web", (reply, _, script) => reply.headers(plainText).send(webStream(fromBank(reply, script))))
  route("/error", () => Promise.reject(declined()))
  route("/failure", () => Promise.reject(failure()))
  app.post("/json/callback", async (request, reply) => {
    void run(request.headers["x-script"]).then(() => reply.code(201).headers(order).send({ paid: true }))
    return reply
  })
  await app.ready()
  return app.server
}

async function webServer(name: "honoApp" | "fetchApp", create = createServer): Promise<Server> {
  const { getRequestListener } = await import("@hono/node-server")
  const apps = await import("./leaving-web.js")
  return create(getRequestListener(apps[name](compressorSide)))
}

/** nextServer builds a site with one route for all paths. It runs in this process, so that it ends with the test. */
async function nextServer(): Promise<Server> {
  const pathOf = (relative: string) => fileURLToPath(new URL(relative, import.meta.url))
  const dir = pathOf("../runtimes/leaving-site")
  rmSync(dir, { recursive: true, force: true })
  mkdirSync(`${dir}/app/[route]`, { recursive: true })
  for (const name of ["leaving-script.js", "leaving-web.js"]) cpSync(pathOf(name), `${dir}/app/${name}`)
  writeFileSync(`${dir}/app/[route]/route.js`, 'import { fetchApp } from "../leaving-web.js"\nexport const POST = fetchApp()\n')
  process.env.NEXT_TELEMETRY_DISABLED = "1"
  execFileSync(pathOf("../runtimes/node_modules/.bin/next"), ["build"], { cwd: dir, encoding: "utf8" })
  console.log = console.error // the first line of the output must be the URL
  const app = createRequire(`${dir}/`)("next")({ dir })
  await app.prepare()
  return createServer(app.getRequestHandler())
}

const servers: Record<string, () => Promise<Server>> = {
  express: expressServer,
  fastify: () => fastifyServer(false),
  "fastify-h2c": () => fastifyServer(true),
  hono: () => webServer("honoApp"),
  "hono-h2c": () => webServer("honoApp", createHTTP2Server),
  fetch: () => webServer("fetchApp"),
  nestjs: async () => createServer(await (await import("./leaving-nestjs.js")).nestApp()),
  next: nextServer,
}

const server = await servers[process.argv[2]]()
server.prependListener("request", (req, res) => res.once("close", () => reportLeaving(req.headers["x-script"])))
await once(server.listen(0, "127.0.0.1"), "listening")
process.stdout.write(`http://127.0.0.1:${(server.address() as AddressInfo).port}\n`)
process.stdin.on("end", () => process.exit()).resume()
