// Which operations travel together, and when.
import { after } from "./time.js"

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

/** Queue collects the operations for one server while requests are under way. A full batch does not wait, which bounds the queue. */
export class Queue<T extends Operation> {
  readonly #send: (operations: T[]) => Promise<void>
  #waiting: T[] = []
  #underWay = 0
  #scheduled = false

  /** send gets one operation or more, and never rejects. */
  constructor(send: (operations: T[]) => Promise<void>) {
    this.#send = send
  }

  add(operation: T): void {
    this.#waiting.push(operation)
    if (this.#underWay < maxUnderWay || this.#waiting.length >= maxOperations) this.#schedule(soon)
  }

  #schedule(when: typeof soon): void {
    if (this.#scheduled) return
    this.#scheduled = true
    when(() => this.#flush())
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
    void this.#send(batch).then(end)
  }
}
