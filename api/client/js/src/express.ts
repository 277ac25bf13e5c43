import type { Request, RequestHandler, Response } from "express"
import { utf8 } from "./bytes.js"
import type { Syllecta } from "./client.js"
import { fieldsOf, fingerprintBytes, Gate, type IdempotencyOptions } from "./middleware.js"
import { incomingOf, record, send } from "./node.js"

export type { IdempotencyOptions }

/** idempotency protects the routes behind it by the header Idempotency-Key. Put it after authentication, and before body parsers. */
export function idempotency(syllecta: Syllecta, options: IdempotencyOptions<Request>): RequestHandler {
  const gate = new Gate(syllecta, options)

  async function admit(req: Request, res: Response): Promise<boolean> {
    const { response, recorder } = await gate.enter(req, incomingOf(req, req.originalUrl, () => bodyOf(req, res)))
    if (response) send(res, response)
    if (!recorder) return !response
    if (res.destroyed) {
      await recorder.release() // the client has left, and its retry will do the work
      return false
    }
    recorder.threw = true // Express shows no exception to earlier middleware, so each 5xx may be one
    record(res, recorder, fieldsOf(res.getHeaders()))
    return true
  }

  return (req, res, next) => void admit(req, res).then((runs) => runs && next(), next)
}

async function bodyOf(req: Request & { rawBody?: unknown }, res: Response): Promise<Uint8Array> {
  if (!req.readableDidRead) {
    res.once("finish", () => req.resume()) // Node drops the unread rest of a body only if nobody has begun to read
    return peek(req)
  }
  // A parser was first. Unless it has kept the bytes, as Nest can, its result has to stand for them.
  const body = req.rawBody ?? req.body
  if (body === undefined) throw new TypeError("the request's body is already read; put the idempotency middleware first, or set fingerprint")
  return body instanceof Uint8Array ? body : utf8(typeof body === "string" ? body : JSON.stringify(body))
}

/** peek reads the start of a body and puts it back. It never reads an empty stream, which would end before the handler listens. */
function peek(req: Request): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let size = 0
    const closed = () => reject(Object.assign(new Error("the client left before its request was complete"), { status: 400 }))
    function read() {
      if (req.readableLength > 0) {
        chunks.push(Buffer.from(req.read()))
        size += chunks.at(-1)!.length
      }
      if (!req.complete && size < fingerprintBytes) return
      req.off("readable", read).off("close", closed)
      const start = Buffer.concat(chunks)
      if (size > 0) req.unshift(start)
      resolve(start)
    }
    if (req.complete) return read()
    if (req.destroyed) return closed()
    req.read(0)
    req.on("readable", read).on("close", closed)
  })
}
