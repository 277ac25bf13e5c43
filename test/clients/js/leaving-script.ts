// What the handlers of all servers for callers who leave have in common. ../doc.go describes the script.
import { Readable } from "node:stream"
import { Syllecta } from "syllecta"

export const newClient = () => new Syllecta({ timeoutMs: 60_000 })
export const options = { scope: "http", principal: () => "ann", leaseMs: 5000 }
export const order = { "x-order": "7" }
export const plainText = { "content-type": "text/plain" }

/** inOrder returns the middleware, with the compressor "before" or "after" it. Without a side, there is no compressor. */
export function inOrder<T>(middleware: T, compressor: T, side?: string): T[] {
  if (!side) return [middleware]
  return side === "before" ? [compressor, middleware] : [middleware, compressor]
}

export async function ask(script: unknown, step: "run" | "chunk" | "bank" | "left"): Promise<Buffer> {
  const response = await fetch(`${script}/${step}`, { method: "POST" })
  return Buffer.from(await response.arrayBuffer())
}

/** run returns the path of the file to send. */
export const run = async (script: unknown) => String(await ask(script, "run"))

/** reportLeaving ignores errors, because the test may have ended. */
export const reportLeaving = (script: unknown) => void ask(script, "left").catch(() => {})

export async function* chunks(script: unknown): AsyncGenerator<Buffer> {
  for (let chunk = await ask(script, "chunk"); chunk.length > 0; chunk = await ask(script, "chunk")) yield chunk
}

export const nodeStream = (script: unknown) => Readable.from(chunks(script), { objectMode: false })

/** bankResponse is a body that can be handed over before its status is known. It calls setStatus just before its first byte. */
export async function* bankResponse(script: unknown, setStatus: (status: number) => unknown): AsyncGenerator<Buffer> {
  const body = await ask(script, "bank")
  setStatus(402)
  yield body
}

export function webStream(source: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array> {
  const iterator = source[Symbol.asyncIterator]()
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await iterator.next()
      if (done) controller.close()
      else controller.enqueue(value)
    },
    cancel: () => void iterator.return?.(),
  })
}
