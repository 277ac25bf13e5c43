// The applications for callers who leave that run on every runtime.
import { createReadStream, statSync } from "node:fs"
import { readFile } from "node:fs/promises"
import { Hono } from "hono"
import { compress } from "hono/compress"
import { HTTPException } from "hono/http-exception"
import { stream } from "hono/streaming"
import { idempotency as forFetch } from "syllecta/fetch"
import { idempotency as forHono } from "syllecta/hono"
import { ask, chunks, inOrder, newClient, options, order, plainText, run, webStream } from "./leaving-script.js"

type App = (request: Request) => Response | Promise<Response>

/** headersOf names the length, as a file server does. */
const headersOf = (file: string) => ({ ...plainText, "content-length": String(statSync(file).size) })

export function honoApp(compressorSide?: string): App {
  const app = new Hono<{ Variables: { file: string; script?: string } }>()
  app.use(...inOrder(forHono(newClient(), options), compress({ threshold: 0 }), compressorSide), async (c, next) => {
    c.set("script", c.req.header("x-script"))
    c.set("file", await run(c.var.script))
    c.header("x-order", order["x-order"])
    await next()
  })
  app.post("/json", (c) => c.json({ paid: true }, 201))
  app.post("/empty", (c) => c.body(null, 204))
  app.post("/redirect", (c) => c.redirect("/orders/7", 303))
  app.post("/file", (c) => c.body(webStream(createReadStream(c.var.file)), 200, headersOf(c.var.file)))
  app.post("/large", async (c) => c.body(await readFile(c.var.file), 200, plainText))
  app.post("/stream", (c) => c.body(webStream(chunks(c.var.script)), 200, plainText))
  app.post("/stream/helper", (c) => {
    c.header("content-type", "text/plain")
    return stream(c, async (body) => {
      for await (const chunk of chunks(c.var.script)) await body.write(chunk)
    })
  })
  app.post("/bank", async (c) => c.body(await ask(c.var.script, "bank"), 402, plainText))
  app.post("/error", () => Promise.reject(new HTTPException(402, { message: "declined" })))
  app.post("/failure", () => Promise.reject(new Error("the handler fails on purpose")))
  return app.fetch
}

export function fetchApp(): App {
  return forFetch(newClient(), options, async (request) => {
    const script = request.headers.get("x-script")
    const file = await run(script)
    const headers = { ...order, ...plainText }
    const routes: Record<string, () => Response | Promise<Response>> = {
      "/json": () => Response.json({ paid: true }, { status: 201, headers: order }),
      "/empty": () => new Response(null, { status: 204, headers: order }),
      "/redirect": () => Response.redirect("https://example.com/orders/7", 303),
      "/file": () => new Response(webStream(createReadStream(file)), { headers: { ...order, ...headersOf(file) } }),
      "/large": async () => new Response(await readFile(file), { headers }),
      "/stream": () => new Response(webStream(chunks(script)), { headers }),
      "/bank": async () => new Response(await ask(script, "bank"), { status: 402, headers }),
      "/error": () => new Response("declined", { status: 402, headers }),
      "/failure": () => Promise.reject(new Error("the handler fails on purpose")),
    }
    return routes[new URL(request.url).pathname]()
  })
}
