// The middleware for frameworks that use the Request and Response of fetch.
import { concat, readAtLeast } from "./bytes.js"
import { fingerprintBytes, type Fields, type Incoming, type Outgoing, type Recorder } from "./middleware.js"
import { after } from "./time.js"

/** Every body is a stream here. One that takes longer than this is passed on while it grows. */
const maxBufferMs = 100

export function incomingOf(request: Request, body: Incoming["body"] = () => peek(request)): Incoming {
  const { pathname, search } = new URL(request.url)
  return { method: request.method, target: pathname + search, header: (name) => request.headers.get(name) ?? undefined, body }
}

async function peek(request: Request) {
  const reader = request.clone().body?.getReader()
  const start = await readAtLeast(fingerprintBytes, async () => reader?.read() ?? {})
  reader?.cancel().catch(() => {}) // ends only when the handler is done with its copy
  return start
}

export function responseOf({ status, headers, body }: Outgoing): Response {
  return new Response(body.length > 0 ? body : null, { status, headers })
}

/** record runs the handler, and returns a copy of its response that ends only when it is saved. */
export async function record(handler: () => Promise<Response>, recorder: Recorder, earlier: Fields = {}): Promise<Response> {
  let response, init, reader
  try {
    response = await handler()
    init = { status: response.status, statusText: response.statusText, headers: new Headers(response.headers) }
    reader = response.body?.getReader()
  } catch (error) {
    recorder.threw = true
    await recorder.finish() // as the 500 that the framework will make of it
    throw error
  }
  recorder.head(init.status, Object.fromEntries(init.headers), earlier)
  if (reader) return new Response(await recordBody(reader, recorder), init)
  await recorder.finish()
  return response
}

async function recordBody(reader: ReadableStreamDefaultReader<Uint8Array>, recorder: Recorder): Promise<BodyInit> {
  const next = async () => {
    recorder.lapseAfter() // later middleware may drop the stream without a word
    try {
      const { value } = await reader.read()
      if (value) recorder.write(value)
      return value
    } catch (error) {
      recorder.lapseAfter(0)
      throw error
    }
  }

  let cancelTimer!: () => void
  const slow = new Promise<"slow">((resolve) => (cancelTimer = after(maxBufferMs, () => resolve("slow"))))
  const chunks: Uint8Array[] = []
  let pending: ReturnType<typeof next> | undefined
  while (recorder.keepsBody) {
    const chunk = await Promise.race([(pending = next()), slow])
    if (chunk === "slow") break
    pending = undefined
    if (!chunk) {
      cancelTimer()
      await recorder.finish()
      return concat(chunks)
    }
    chunks.push(chunk)
  }
  cancelTimer()

  return new ReadableStream<Uint8Array>({
    start: (controller) => chunks.splice(0).forEach((chunk) => controller.enqueue(chunk)),
    async pull(controller) {
      const chunk = await (pending ?? next())
      pending = undefined
      if (chunk) return controller.enqueue(chunk)
      await recorder.finish()
      controller.close()
    },
    async cancel(reason) {
      recorder.omitBody()
      await Promise.all([recorder.finish(), reader.cancel(reason)])
    },
  })
}
