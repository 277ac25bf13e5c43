// How the body of a Response reaches both the client and the recorder.
import { bytesOfChunk, concat, type Chunk } from "./bytes.js"
import { Grace } from "./grace.js"
import { inWorker } from "./plain.js"
import { maxBodyBytes, type Recorder } from "./recorder.js"
import { after, onAbort } from "./time.js"

/** Every body is a stream here. One that takes longer than this is passed on while it grows. */
const maxBufferMs = 100
/** A Worker neither reads nor cancels the response to a caller who has left. So we read ahead, as much as can be saved. */
const readAhead: QueuingStrategy<Uint8Array> = { highWaterMark: maxBodyBytes + 1, size: (chunk) => Math.max(1, chunk.length) }

/** readBytes returns the next chunk of a body, or undefined at its end. */
export async function readBytes(reader: ReadableStreamDefaultReader<Chunk>): Promise<Uint8Array | undefined> {
  const { done, value } = await reader.read()
  return done ? undefined : bytesOfChunk(value)
}

/** signalOf avoids Deno's signal, which is also aborted after a complete response, with a warning. Deno cancels the body itself. */
const signalOf = (request: Request): AbortSignal | undefined => ("Deno" in globalThis ? undefined : request.signal)

/** recordBody returns a copy of a body that ends only when the response is saved. length is its Content-Length, or NaN. */
export async function recordBody(reader: ReadableStreamDefaultReader<Uint8Array>, recorder: Recorder, request: Request, length: number): Promise<BodyInit> {
  const signal = signalOf(request)
  /** Exists once the client has left. */
  let grace: Grace | undefined
  const next = async () => {
    recorder.lapseAfter() // later middleware may drop the stream without a word
    try {
      const value = await readBytes(reader)
      if (signal?.aborted) recorder.noteDisconnect()
      if (value) {
        recorder.write(value)
        grace?.extend()
      } else {
        grace?.cancel()
        recorder.noteEnd()
      }
      return value
    } catch (error) {
      // The disconnect itself may have broken the body, and that must not let the handler run again.
      if (request.signal?.aborted) {
        recorder.omitBody()
        await recorder.finish()
      }
      grace?.cancel()
      recorder.lapseAfter(0)
      throw error
    }
  }

  let cancelTimer!: () => void
  const slow = new Promise<"slow">((resolve) => (cancelTimer = after(maxBufferMs, () => resolve("slow"))))
  const chunks: Uint8Array[] = []
  let pending: ReturnType<typeof next> | undefined
  while (recorder.mayBuffer) {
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

  let output!: ReadableStreamDefaultController<Uint8Array>
  let hasEnded = false
  let cancelled: { reason: unknown } | undefined
  let passing: Promise<void> | undefined
  /** pass moves one chunk to the output. Concurrent callers share that chunk. */
  const pass = () => (passing ??= passChunk().finally(() => (passing = undefined)))
  async function passChunk() {
    const chunk = await (pending ?? next())
    // A client that knows the length does not wait for the end, so the last chunk waits until the response is saved.
    pending = chunk && recorder.size === length ? next() : undefined
    if (!chunk || (pending && !(await pending))) await recorder.finish()
    hasEnded = !chunk
    if (cancelled) return
    if (chunk) output.enqueue(chunk)
    else output.close()
  }

  /** readRest reads in place of a client that has left, as much as can be saved. */
  async function readRest() {
    if (recorder.finished) return
    recorder.noteDisconnect()
    if (!recorder.mayBuffer) recorder.omitBody() // a stream of events may react with a last event, and then end as if it were whole
    grace ??= new Grace(recorder, () => {
      if (!cancelled && body.locked) return // its reader decides when to stop
      cancelled ??= { reason: signal?.reason }
      output.error(cancelled.reason)
      reader.cancel(cancelled.reason).catch(() => {})
    })
    while (!hasEnded && recorder.keepsBody) await pass()
  }

  const body = new ReadableStream<Uint8Array>({
    start(controller) {
      output = controller
      for (const chunk of chunks.splice(0)) output.enqueue(chunk)
    },
    pull: pass,
    async cancel(reason) {
      cancelled = { reason }
      await readRest()
      grace?.expire()
      await Promise.all([recorder.finish(), reader.cancel(reason)])
    },
  }, inWorker ? readAhead : undefined)

  // Next.js neither reads nor cancels the response to a client that has left.
  const stopListening = onAbort(signal, () => void readRest().catch((error) => output.error(error)))
  void recorder.ended.then(stopListening)
  return body
}
