// Which operations travel together, and when.
import { Pace } from "./pace.js"
import { after, now } from "./time.js"
import type { Turns } from "./turns.js"

const maxOperations = 256
const maxBytes = 256 << 10
/** What a batch adds to each operation, at most. */
const wrapperBytes = 32
/** With a second request, the client and the network work while the cluster writes. */
const maxUnderWay = 2
/** How long a request holds back the next. One that hangs must not use up the leases of others. */
const maxHoldMs = 100

const soon = (action: () => void): unknown => Promise.resolve().then(action)
/** The global setImmediate may be a test's fake, which never fires. */
const afterTurn: typeof soon = globalThis.process?.getBuiltinModule?.("node:timers")?.setImmediate ?? soon

export interface Operation {
  readonly kind: "claim" | "save" | "renew" | "release"
  readonly body: string
  readonly bytes: number
  /** Reports whether the caller still waits. */
  wanted(): boolean
}

/** Outcome says whether any operation of a request has failed, or else whether one has changed a record. */
export type Outcome = "failed" | "wrote" | "read"

/**
 * Queue collects the operations for one server while requests are under way, unless the pace lets them leave at once.
 * A full batch does not wait either, which bounds the queue.
 */
export class Queue<T extends Operation> {
  readonly #send: (operations: T[]) => Promise<Outcome>
  readonly #turns: Turns
  readonly #pace = new Pace()
  #waiting: T[] = []
  /** The requests that hold back the next. */
  #underWay = 0
  /** The operations of all requests without a response. */
  #sent = 0
  #scheduled = false

  /** send gets one operation or more, and never rejects. */
  constructor(send: (operations: T[]) => Promise<Outcome>, turns: Turns) {
    this.#send = send
    this.#turns = turns
  }

  add(operation: T): void {
    this.#waiting.push(operation)
    this.#pace.count(this.#sent + this.#waiting.length)
    if (this.#underWay < maxUnderWay || this.#pace.sendsAtOnce || this.#waiting.length >= maxOperations) this.#schedule(soon)
  }

  #schedule(when: typeof soon): void {
    if (this.#scheduled) return
    this.#scheduled = true
    when(() => (this.#waiting.some(({ kind }) => kind === "renew") ? this.#flush() : this.#turns.afterQuickJobs(() => this.#flush())))
  }

  #flush(): void {
    const all = this.#waiting.filter((operation) => operation.wanted())
    this.#waiting = []
    this.#scheduled = false
    let batch: T[] = []
    let bytes = 0
    for (const operation of [...all.filter(({ kind }) => kind === "renew"), ...all.filter(({ kind }) => kind !== "renew")]) {
      if (batch.length === maxOperations || bytes + operation.bytes + wrapperBytes > maxBytes) {
        this.#begin(batch)
        batch = []
        bytes = 0
      }
      batch.push(operation)
      bytes += operation.bytes + wrapperBytes
    }
    if (batch.length) this.#begin(batch)
  }

  #begin(batch: T[]): void {
    // The end of each request that holds begins another, so a further one would keep the batches small for good.
    if (this.#underWay >= maxUnderWay) return void this.#sendTimed(batch)
    let holds = true
    const end = (): void => {
      if (!holds) return
      holds = false
      cancel()
      this.#underWay--
      // The callers that have just got their responses send their next operations within this turn.
      if (batch.length > 1 || this.#waiting.length) this.#schedule(afterTurn)
    }
    const cancel = after(maxHoldMs, end)
    this.#underWay++
    void this.#sendTimed(batch).then(end)
  }

  async #sendTimed(batch: T[]): Promise<void> {
    const began = now()
    this.#sent += batch.length
    const outcome = await this.#send(batch)
    this.#sent -= batch.length
    if (outcome === "failed") this.#pace.distrust()
    else if (outcome === "wrote") this.#pace.wrote(now() - began)
  }
}
