// How long a body may go on after its client has left. The client's retry will want it whole.
import { inWorker } from "./plain.js"
import type { Recorder } from "./recorder.js"
import { after, now } from "./time.js"

/** A body that produces nothing for this long counts as abandoned. Its author may have stopped without a word. */
const maxSilenceMs = 5000
/** The total time for a body that keeps growing. Retries get 409 meanwhile, and the body may never end. */
const longGraceMs = 30_000
/** The total time for a body that is not worth a longer wait: it is too large to save, or a stream of events. */
const shortGraceMs = 1000

/** Grace keeps the lock while a body without a client still grows. When it expires, the response is saved without the body. */
export class Grace {
  readonly #recorder: Recorder
  readonly #onExpiry: () => void
  readonly #startedAt = now()
  #cancelTimer?: () => void
  #isOver = false

  /** onExpiry is called just before the response is saved. It must stop the body's author. */
  constructor(recorder: Recorder, onExpiry: () => void) {
    this.#recorder = recorder
    this.#onExpiry = onExpiry
    this.extend()
  }

  /** extend is called after each chunk. */
  extend(): void {
    if (this.#isOver) return
    // Cloudflare stops a Worker soon after its caller has left, and the response must be saved by then.
    const totalMs = this.#recorder.mayBuffer && !inWorker ? longGraceMs : shortGraceMs
    const remainingMs = this.#startedAt + totalMs - now()
    this.#cancelTimer?.()
    this.#cancelTimer = after(Math.min(remainingMs, maxSilenceMs), () => this.expire())
  }

  expire(): void {
    if (this.#isOver) return
    this.cancel()
    this.#recorder.omitBody()
    this.#onExpiry()
    void this.#recorder.finish()
  }

  cancel(): void {
    this.#isOver = true
    this.#cancelTimer?.()
  }
}
