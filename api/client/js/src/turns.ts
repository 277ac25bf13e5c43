// When a job that has its lock may begin. One response can grant hundreds of locks. If their jobs began in one chain of microtasks,
// jobs that block the event loop would keep all renewals and saves from leaving.
import { inWorker } from "./plain.js"

/** For how long jobs may begin in one turn of the event loop, and how many. */
const sliceMs = 10
const maxJobsPerTurn = 256
/** If jobs have blocked the loop for this long, and several more wait, it gets a tenth of that time to itself: a request needs many turns. */
const blockedMs = 50
const maxPauseMs = 100

// The global clock and timers may be a test's fakes, which never fire.
const timers = globalThis.process?.getBuiltinModule?.("node:timers")
const realNow = performance.now.bind(performance)
const nextTurn: (action: () => void) => unknown = timers?.setImmediate ?? throughChannel
const pause: (action: () => void, ms: number) => unknown = timers?.setTimeout ?? throughChannel

function throughChannel(action: () => void): void {
  const { port1, port2 } = new MessageChannel()
  port1.onmessage = () => (port1.close(), action())
  port2.postMessage(null)
}

/** Turns lets each job begin in a task of its own, in the order of arrival. A lone job does not wait. */
export class Turns {
  readonly #waiting: (() => void)[] = []
  #busy = false
  #began = 0
  #blocked = false
  readonly #afterSlice: (() => void)[] = []

  take(): Promise<void> | undefined {
    // Workers forbid a request to wait for another, and there each lock comes with a response of its own.
    if (inWorker || (!timers && typeof MessageChannel === "undefined")) return undefined
    if (this.#busy) return new Promise((resolve) => this.#waiting.push(resolve))
    this.#busy = true
    this.#began = realNow()
    nextTurn(() => this.#endSlice(true))
    return undefined
  }

  /** afterQuickJobs lets a request wait for the jobs that are about to begin, so that it carries their saves, unless jobs have blocked the loop. */
  afterQuickJobs(send: () => void): void {
    if (this.#waiting.length && !this.#blocked) this.#afterSlice.push(send)
    else send()
  }

  readonly #endSlice = (first = false): void => {
    const spentMs = realNow() - this.#began
    this.#blocked = spentMs >= sliceMs
    // The first slice has only the job that did not wait.
    if (this.#blocked || !first) for (const send of this.#afterSlice.splice(0)) send()
    if (!this.#waiting.length) this.#busy = false
    else if (spentMs < blockedMs || this.#waiting.length === 1) this.#beginSlice()
    else pause(this.#beginSlice, Math.min(spentMs / 10, maxPauseMs))
  }

  readonly #beginSlice = (): void => {
    for (let i = 0; i < Math.min(this.#waiting.length, maxJobsPerTurn); i++) {
      nextTurn(() => {
        if (i === 0) this.#began = realNow()
        if (i === 0 || realNow() < this.#began + sliceMs) this.#waiting.shift()?.()
      })
    }
    nextTurn(this.#endSlice)
  }
}
