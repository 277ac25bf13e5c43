// How a call of `once`, or a protected request, has ended.
import { messageOf } from "./errors.js"
import { warn } from "./warn.js"

/**
 * - `ran`: the work ran, and then its result was saved or its key was freed.
 * - `took_over`: the same, after an earlier holder who may have begun the work.
 * - `replayed`: the call got a saved result.
 * - `refused`: the call ran nothing and got no result.
 * - `in_doubt`: the work or `reconcile` began, but no result was saved and the key was not freed.
 */
export type Outcome = "ran" | "took_over" | "replayed" | "refused" | "in_doubt"

export interface Observation {
  scope: string
  key: string
  outcome: Outcome
  /** When the call started, before any wait for another holder. */
  startedAt: Date
  /** When the work or `reconcile` began, if either did. */
  workStartedAt?: Date
  endedAt: Date
  /** The error of `once`, or the reason why the middleware got no lock. */
  error?: unknown
}

export type Observer = (observation: Observation) => unknown

/** @internal The symbol is global, because a program can load both builds of this package. */
export const observerSlot = Symbol.for("syllecta.observer")

/** @internal harmless returns an observer that neither throws nor rejects. It warns of the first failure. */
export function harmless(observer: Observer): Observer {
  let warned = false
  return async (observation) => {
    const { scope } = observation
    try {
      await observer(observation)
    } catch (error) {
      if (!warned) warn(scope, `the observer failed, and further failures are not logged: ${messageOf(error)}`)
      warned = true
    }
  }
}

/** @internal observerOf returns the observer of a client. */
export const observerOf = (client: object): Observer | undefined => (client as { [observerSlot]?: Observer })[observerSlot]

/** The part of a lock that decides the outcome. */
type Lock = { readonly settled: boolean; readonly takeover?: boolean }

/** @internal Trace is what one call has done so far. */
export class Trace {
  error?: unknown
  readonly #scope: string
  readonly #key: string
  readonly #observer: Observer | undefined
  readonly #startedAt = new Date()
  #workStartedAt?: Date
  #replayed = false
  #lock?: Lock

  constructor(scope: string, key: string, observer: Observer | undefined) {
    this.#scope = scope
    this.#key = key
    this.#observer = observer
  }

  /** noteClaim starts the trace anew, because only the last claim of a call decides its outcome. */
  noteClaim({ replayed }: { replayed: boolean }): void {
    this.#replayed = replayed
    this.#workStartedAt = undefined
  }

  /** beginWork notes that the work or reconcile begins. There is no lock if a handler runs unprotected. */
  beginWork(lock?: Lock): void {
    this.#lock = lock
    this.#workStartedAt ??= new Date()
  }

  get outcome(): Outcome {
    if (this.#replayed) return "replayed"
    if (!this.#workStartedAt) return "refused"
    if (!this.#lock?.settled) return "in_doubt"
    return this.#lock.takeover ? "took_over" : "ran"
  }

  end(): void {
    const times = { startedAt: this.#startedAt, workStartedAt: this.#workStartedAt, endedAt: new Date() }
    this.#observer?.({ scope: this.#scope, key: this.#key, outcome: this.outcome, ...times, error: this.error })
  }
}
