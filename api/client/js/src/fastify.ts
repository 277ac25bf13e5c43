import { Readable } from "node:stream"
import type { FastifyPluginAsync, FastifyRequest, RequestPayload } from "fastify"
import { readAtLeast } from "./bytes.js"
import type { Syllecta } from "./client.js"
import { fieldsOf, fingerprintBytes, Gate, isProtected, type IdempotencyOptions, type Recorder } from "./middleware.js"
import { incomingOf, record, send, setHeaders } from "./node.js"

export type { IdempotencyOptions }

/**
 * idempotency is a plugin that protects the routes of the context in which you register it, by the header Idempotency-Key.
 * It claims the key in a preHandler hook, so authenticate in an earlier one.
 */
export function idempotency(syllecta: Syllecta, options: IdempotencyOptions<FastifyRequest>): FastifyPluginAsync {
  const gate = new Gate(syllecta, options)
  const bodies = new WeakMap<FastifyRequest, Uint8Array>()
  const recorders = new WeakMap<FastifyRequest, Recorder>()

  const plugin: FastifyPluginAsync = async (app) => {
    app.addHook("preParsing", async (request, reply, payload) => {
      if (options.fingerprint || !isProtected(request.method) || !request.headers["idempotency-key"]) return payload
      const { start, whole } = await peek(payload)
      bodies.set(request, start)
      reply.raw.once("finish", () => whole.resume()) // an unread rest would block the connection
      return whole
    })

    app.addHook("preHandler", async (request, reply) => {
      if (request.is404) return
      const body = async () => bodies.get(request) ?? new Uint8Array()
      const { response, recorder } = await gate.enter(request, incomingOf(request.raw, request.originalUrl, body))
      if (response) {
        // A saved response has been through the onSend hooks already.
        setHeaders(reply.hijack().raw, reply.getHeaders())
        send(reply.raw, response)
      } else if (recorder && reply.raw.destroyed) {
        reply.hijack()
        await recorder.release() // the client has left, and its retry will do the work
      } else if (recorder) {
        recorders.set(request, recorder)
        record(reply.raw, recorder, fieldsOf(reply.getHeaders()))
      }
    })

    app.addHook("onError", async (request) => {
      const recorder = recorders.get(request)
      if (recorder) recorder.threw = true
    })
  }
  // Without this mark, Fastify would keep the hooks in a context of their own, which has no routes.
  return Object.assign(plugin, { [Symbol.for("skip-override")]: true })
}

/** peek reads the start of a body, and returns a stream of all of it. */
async function peek(payload: RequestPayload) {
  const chunks = payload[Symbol.asyncIterator]()
  const start = await readAtLeast(fingerprintBytes, () => chunks.next())
  async function* all() {
    yield start
    yield* chunks
  }
  const whole = Readable.from(all(), { objectMode: false })
  whole.on("error", () => {}) // a parser listens only while it reads, and an error without a listener ends the process
  // Fastify compares this with Content-Length, if an earlier hook decompresses.
  Object.defineProperty(whole, "receivedEncodedLength", { get: () => payload.receivedEncodedLength })
  return { start, whole }
}
