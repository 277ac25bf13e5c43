import type { Context, Env, MiddlewareHandler } from "hono"
import type { Syllecta } from "./client.js"
import { Gate, type IdempotencyOptions } from "./middleware.js"
import { incomingOf, record, responseOf } from "./web.js"

export type { IdempotencyOptions }

/** idempotency protects the routes behind it by the header Idempotency-Key. Put it after authentication. */
export function idempotency<E extends Env = any>(syllecta: Syllecta, options: IdempotencyOptions<Context<E>>): MiddlewareHandler<E> {
  const gate = new Gate(syllecta, options)
  return async (c, next) => {
    // Hono keeps a body that earlier middleware has read.
    const kept = c.req.raw.bodyUsed ? async () => new Uint8Array(await c.req.arrayBuffer()) : undefined
    const { response, recorder } = await gate.enter(c, incomingOf(c.req.raw, kept))
    if (response) {
      for (const [name, value] of Object.entries(response.headers)) c.header(name, value)
      const own = responseOf(response)
      return c.newResponse(own.body, own)
    }
    if (!recorder) return next()
    const earlier = Object.fromEntries(c.newResponse(null).headers)
    c.res = await record(async () => {
      await next()
      recorder.threw = c.error !== undefined
      if (!c.finalized) throw new TypeError("the handler has returned no response") // c.res would make up an empty 200
      return c.res
    }, recorder, earlier)
  }
}
