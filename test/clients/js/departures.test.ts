// What TestCallerLeaves cannot say about clients that leave: slow and broken bodies, listeners, and the neighbours of the middleware.
import assert from "node:assert/strict"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { request, type RequestListener, type ServerResponse } from "node:http"
import { createRequire } from "node:module"
import { PassThrough, Readable } from "node:stream"
import { pipeline } from "node:stream/promises"
import { describe, test } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { fileURLToPath } from "node:url"
import { getRequestListener } from "@hono/node-server"
import { streamText } from "ai"
import { MockLanguageModelV3 } from "ai/test"
import express, { type RequestHandler } from "express"
import { fastify } from "fastify"
import { Hono, type Handler } from "hono"
import { stream, streamSSE } from "hono/streaming"
import { idempotency as forExpress } from "syllecta/express"
import { idempotency as forFastify } from "syllecta/fastify"
import { idempotency as forFetch } from "syllecta/fetch"
import { idempotency as forHono } from "syllecta/hono"
import { latch, listen, newKey, until } from "./fixtures.js"
import { syllecta } from "./shop.js"

const options = { scope: "http", principal: () => "alice", waitMs: 60_000 }
const protect = forExpress(syllecta, options)
const compression: RequestHandler = createRequire(import.meta.url)("compression")({ threshold: 0 })
const inExpress = (...handlers: RequestHandler[]) => express().set("env", "test").post("/", ...handlers)

/** replayOf returns the body of a replay, or "omitted". */
async function replayOf(responding: Promise<Response>): Promise<string> {
  const response = await responding
  assert.equal(response.status, 200)
  assert.equal(response.headers.get("idempotent-replayed"), "true")
  return response.headers.has("idempotent-body-omitted") ? "omitted" : response.text()
}

/** leaveAndRetry serves an app whose handler calls leave. That disconnects the client, and returns once the server has noticed. */
async function leaveAndRetry(build: (leave: () => Promise<void>) => RequestListener | Promise<RequestListener>): Promise<string> {
  const key = newKey()
  const closed = latch()
  const app = await build(() => {
    first.destroy()
    return closed
  })
  const url = await listen((req, res) => app(req, res.on("close", closed.open)))
  const first = request(url, { method: "POST", headers: { "idempotency-key": key, "accept-encoding": "gzip" } })
  first.on("error", () => {}).end()
  const keepAlive = setInterval(() => {}, 1000) // the server's sockets do not keep the process running
  await closed
  clearInterval(keepAlive)
  return replayOf(fetch(url, { method: "POST", headers: { "idempotency-key": key } }))
}

/** slowly goes on for longer than a silent body may. */
async function* slowly() {
  for (const letter of "abcdefghijklmnopqrstuvwxyz") yield sleep(250, Buffer.from(letter))
}

describe("after the client has left", { concurrency: true }, () => {
  test("express: a stream keeps the lock while it produces", async () => {
    const replay = await leaveAndRetry((leave) => inExpress(protect, async (_, res) => {
      await leave()
      await pipeline(Readable.from(slowly()), res)
    }))
    assert.equal(replay, "abcdefghijklmnopqrstuvwxyz")
  })

  test("express: a pipeline that still awaits its first chunk goes on", async () => {
    const replay = await leaveAndRetry((leave) => inExpress(protect, async (_, res) => {
      const source = new PassThrough()
      void leave().then(() => source.end("paid"))
      await pipeline(source, res)
    }))
    assert.equal(replay, "paid")
  })

  test("express: a stream that stays silent is stopped, and its failure does not free the key", async () => {
    const source = new PassThrough()
    const replay = await leaveAndRetry((leave) => inExpress(protect, async (_, res) => {
      void leave()
      await pipeline(source, res.writeHead(200))
    }))
    assert.equal(replay, "omitted")
    await until(() => source.destroyed)
  })

  for (const emitter of ["request", "response"]) {
    test(`express: a body that ends when the ${emitter} closes is not replayed as complete`, async () => {
      const replay = await leaveAndRetry((leave) => inExpress(protect, (req, res) => {
        const watched = emitter === "request" ? req : res
        watched.on("close", () => res.end())
        res.write("pa", () => void leave())
      }))
      assert.equal(replay, "omitted")
    })
  }

  test("express: a body that ends later, without more data, is not replayed as complete", async () => {
    const replay = await leaveAndRetry((leave) => inExpress(protect, async (_, res) => {
      res.write("pa")
      await leave()
      await sleep(10)
      res.end()
    }))
    assert.equal(replay, "omitted")
  })

  test("express: a body that is declared empty is replayed as complete", async () => {
    const replay = await leaveAndRetry((leave) => inExpress(protect, async (_, res) => {
      res.writeHead(200, { "content-length": 0 })
      await leave()
      await sleep(10)
      res.end()
    }))
    assert.equal(replay, "")
  })

  test("express: a handler that has not begun to respond hears of it at once, and each listener only once", async () => {
    const calls = { early: 0, late: 0 }
    const replay = await leaveAndRetry((leave) => inExpress(protect, async (_, res) => {
      res.on("close", () => calls.early++)
      void leave()
      await once(res, "close")
      res.on("close", () => calls.late++).send("paid")
    }))
    assert.equal(replay, "paid")
    await until(() => calls.late > 0)
    assert.deepEqual(calls, { early: 1, late: 1 })
  })

  const writers: Record<string, (res: ServerResponse, chunk: Buffer) => unknown> = {
    "the callback": (res, chunk) => new Promise((resolve) => res.write(chunk, resolve)),
    "drain if write returns false": (res, chunk) => res.write(chunk) || once(res, "drain"),
    "drain if writableNeedDrain is set": (res, chunk) => {
      res.write(chunk)
      return res.writableNeedDrain && once(res, "drain")
    },
  }
  for (const [name, write] of Object.entries(writers)) {
    for (const chain of [[protect], [compression, protect]]) {
      const where = chain.includes(compression) ? "express behind compression" : "express"
      test(`${where}: an endless loop that waits for ${name} learns that the response is destroyed`, async () => {
        let hasEnded = false
        const replay = await leaveAndRetry((leave) => inExpress(...chain, async (_, res) => {
          await leave()
          res.type("text")
          // The limit makes this test fail where an endless loop would block the process.
          for (let count = 0; !res.destroyed && count < 1000; count++) await write(res, Buffer.alloc(1024))
          hasEnded = res.destroyed
        }))
        assert.equal(replay, "omitted")
        await until(() => hasEnded)
      })
    }
  }

  test("express: an endless loop that waits for drain hears of the close", async () => {
    let hasEnded = false
    const replay = await leaveAndRetry((leave) => inExpress(protect, async (_, res) => {
      let isClosed = false
      res.on("close", () => (isClosed = true))
      res.write("pa")
      await leave()
      while (!isClosed) if (!res.write(Buffer.alloc(1024))) await once(res, "drain")
      hasEnded = true
    }))
    assert.equal(replay, "omitted")
    await until(() => hasEnded)
  })

  test("express: destroying the response's socket with an error does not end the process", async () => {
    const replay = await leaveAndRetry((leave) => inExpress(protect, async (_, res) => {
      await leave()
      res.write("pa")
      res.socket!.destroy(new Error("the disk has failed"))
    }))
    assert.equal(replay, "omitted")
  })

  test("express: the callback of sendFile waits for a file that has not begun", async () => {
    const file = fileURLToPath(import.meta.url)
    let calls = 0
    const replay = await leaveAndRetry((leave) => inExpress(protect, (_, res, next) => {
      // The file stays paused until sendFile has noticed the disconnect, which takes it one more turn.
      res.once("pipe", (source: Readable) => {
        process.nextTick(() => source.pause())
        void leave().then(() => setImmediate(() => setImmediate(() => source.resume())))
      })
      res.sendFile(file, { dotfiles: "allow" }, (error) => {
        calls++
        if (error) next(error)
      })
    }))
    assert.equal(replay, readFileSync(file, "utf8"))
    await until(() => calls === 1)
  })

  const chains = {
    "before compression": [protect, compression],
    "behind compression": [compression, protect],
    "mounted twice": [protect, forExpress(syllecta, { ...options, scope: "other" })],
  }
  for (const [name, chain] of Object.entries(chains)) {
    for (const moment of ["handler", "body"]) {
      test(`express ${name}: the body is whole if that was during the ${moment}`, async () => {
        const replay = await leaveAndRetry((leave) => inExpress(...chain, async (_, res) => {
          if (moment === "handler") await leave()
          res.type("text").write("pa")
          await leave()
          res.end("id")
        }))
        assert.equal(replay, "paid")
      })
    }
  }

  test("fastify: a stream that still awaits its first chunk goes on", async () => {
    for (const convert of [(source: Readable) => source, Readable.toWeb]) {
      const replay = await leaveAndRetry(async (leave) => {
        const app = fastify().register(forFastify(syllecta, options))
        app.post("/", async () => {
          const source = new PassThrough()
          void leave().then(() => source.end("paid"))
          return convert(source)
        })
        return (await app.ready()).routing
      })
      assert.equal(replay, "paid")
    }
  })

  test("fastify: a web stream that ends before its first chunk is not replayed as complete", async () => {
    const replay = await leaveAndRetry(async (leave) => {
      const app = fastify().register(forFastify(syllecta, options))
      app.post("/", async () => new ReadableStream({ pull: (controller) => leave().then(() => controller.close()) }))
      return (await app.ready()).routing
    })
    assert.equal(replay, "omitted")
  })
})

/** stalledModel sends one word, and then waits. Like a provider of the AI SDK, it wraps the reason of an abort in an error of its own. */
const stalledModel = () => new MockLanguageModelV3({
  doStream: async ({ abortSignal }) => ({
    stream: new ReadableStream({
      start(controller) {
        controller.enqueue({ type: "text-start", id: "1" })
        controller.enqueue({ type: "text-delta", id: "1", delta: "word" })
        abortSignal!.addEventListener("abort", () => controller.error(new Error("cannot read the response", { cause: abortSignal!.reason })))
      },
    }),
  }),
})

const askModel = (abortSignal: AbortSignal) => streamText({ model: stalledModel(), prompt: "hello", abortSignal, onError() {} })

/** readUntilWord returns once the response has shown the text "word". */
async function readUntilWord(response: Response): Promise<void> {
  const reader = response.body!.getReader()
  let text = ""
  while (!text.includes("word")) text += Buffer.from((await reader.read()).value!)
  reader.releaseLock()
}

describe("hono: a stream that stops because its client has left is replayed without its body", { concurrency: true }, () => {
  const handlers: Record<string, Handler> = {
    "streamSSE returns": (c) => streamSSE(c, async (events) => {
      while (!c.req.raw.signal.aborted) {
        await sleep(10)
        await events.writeSSE({ data: "word" })
      }
    }),
    "streamSSE throws": (c) => streamSSE(c, async (events) => {
      await events.writeSSE({ data: "word" })
      await once(c.req.raw.signal, "abort")
      throw new Error("the client has left")
    }, async () => {}),
    "stream returns after a pause": (c) => stream(c, async (body) => {
      await body.write("word")
      await once(c.req.raw.signal, "abort")
      await sleep(10)
    }),
    "the AI SDK sends text": (c) => askModel(c.req.raw.signal).toTextStreamResponse(),
    "the AI SDK sends events": (c) => askModel(c.req.raw.signal).toUIMessageStreamResponse(),
  }
  for (const [name, handler] of Object.entries(handlers)) {
    test(name, async () => {
      const app = new Hono().post("/", forHono(syllecta, { ...options, leaseMs: 5000 }), handler)
      const url = await listen(getRequestListener(app.fetch, { overrideGlobalObjects: false }))
      const init = { method: "POST", headers: { "idempotency-key": newKey() } }
      const client = new AbortController()
      await readUntilWord(await fetch(url, { ...init, signal: client.signal }))
      client.abort()
      assert.equal(await replayOf(fetch(url, init)), "omitted")
    })
  }
})

test("express: a stream that many responses share does not collect a wrapper for each", async () => {
  const news = new PassThrough()
  const wrappers = new Set<unknown>()
  const url = await listen(inExpress(protect, (_, res) => {
    news.pipe(res)
    wrappers.add(news.destroy)
    news.unpipe(res)
    res.end()
  }))
  for (let i = 0; i < 3; i++) await fetch(url, { method: "POST", headers: { "idempotency-key": newKey() } })
  assert.equal(wrappers.size, 1)
})

// As in Next.js, the signal is the only sign of the disconnect.
describe("fetch: after the request's signal has been aborted", { concurrency: true }, () => {
  async function abortDuring(bodyOf: (signal: AbortSignal) => ReadableStream, leaseMs?: number) {
    const key = newKey()
    const client = new AbortController()
    const route = forFetch(syllecta, { ...options, leaseMs }, ({ signal }) => new Response(bodyOf(signal)))
    const send = (signal?: AbortSignal) => route(new Request("http://shop/", { method: "POST", headers: { "idempotency-key": key }, signal }))
    const first = await send(client.signal)
    client.abort()
    return { key, first, retry: () => replayOf(send()) }
  }

  /** reacting is a body with one chunk, whose author reacts to the signal. */
  const reacting = (react: (controller: ReadableStreamDefaultController, signal: AbortSignal) => void) => (signal: AbortSignal) =>
    new ReadableStream({
      start(controller) {
        controller.enqueue(Buffer.from("pa"))
        signal.addEventListener("abort", () => react(controller, signal))
      },
    })

  test("a stream keeps the lock while it produces, and can still be read", async () => {
    const { first, retry } = await abortDuring(() => ReadableStream.from(slowly()))
    assert.equal(await retry(), "abcdefghijklmnopqrstuvwxyz")
    assert.equal(await first.text(), "abcdefghijklmnopqrstuvwxyz")
  })

  test("a stream that stays silent is cancelled", async () => {
    const cancelled = latch()
    const { retry } = await abortDuring(() => new ReadableStream({ cancel: cancelled.open }))
    assert.equal(await retry(), "omitted")
    await cancelled
  })

  test("a body that the signal ends is not replayed as complete", async () => {
    const { retry } = await abortDuring(reacting((controller) => controller.close()))
    assert.equal(await retry(), "omitted")
  })

  test("a body that the signal breaks does not free the key", async () => {
    const { retry } = await abortDuring(reacting((controller, signal) => controller.error(signal.reason)), 5000)
    assert.equal(await retry(), "omitted")
  })

  test("a body that fails with an error of its own does not free the key", async () => {
    const { retry } = await abortDuring(reacting((controller) => controller.error(new Error("cannot read the model's response"))), 5000)
    assert.equal(await retry(), "omitted")
  })

  test("a body that the signal ends later is not replayed as complete", async () => {
    const { retry } = await abortDuring(reacting((controller) => setTimeout(() => controller.close(), 10)))
    assert.equal(await retry(), "omitted")
  })

  test("a body that is declared empty is replayed as complete", async () => {
    const client = new AbortController()
    const route = forFetch(syllecta, options, () => {
      client.abort()
      return new Response("", { headers: { "content-length": "0" } })
    })
    const init = { method: "POST", headers: { "idempotency-key": newKey() } }
    await route(new Request("http://shop/", { ...init, signal: client.signal }))
    assert.equal(await replayOf(route(new Request("http://shop/", init))), "")
  })

  test("an answer of the AI SDK is not replayed as complete", async () => {
    const { retry } = await abortDuring((signal) => askModel(signal).toTextStreamResponse().body!)
    assert.equal(await retry(), "omitted")
  })
})

describe("fetch: a body that ends without more data is not replayed as complete", { concurrency: true }, () => {
  /** routeOf returns a function that sends the same request each time. */
  function routeOf(bodyOf: () => ReadableStream) {
    const headers = { "idempotency-key": newKey() }
    const route = forFetch(syllecta, options, () => new Response(bodyOf()))
    return (signal?: AbortSignal) => route(new Request("http://shop/", { method: "POST", headers, signal }))
  }

  test("if the client had left before the response", async () => {
    const client = new AbortController()
    const send = routeOf(() => {
      client.abort()
      return ReadableStream.from([])
    })
    await send(client.signal)
    assert.equal(await replayOf(send()), "omitted")
  })

  test("if the client leaves while the start of the body is held back", async () => {
    const client = new AbortController()
    async function* stopping() {
      yield Buffer.from("pa")
      await sleep(1)
      client.abort()
    }
    const send = routeOf(() => ReadableStream.from(stopping()))
    await send(client.signal)
    assert.equal(await replayOf(send()), "omitted")
  })

  test("if the runtime only cancels the response, as Deno does", async () => {
    const left = latch()
    async function* stopping() {
      yield Buffer.from("pa")
      await left
    }
    const send = routeOf(() => ReadableStream.from(stopping()))
    const cancelling = (await send()).body!.cancel()
    left.open()
    await cancelling
    assert.equal(await replayOf(send()), "omitted")
  })
})
