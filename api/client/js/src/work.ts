// What `once` does while it holds the lock.
import { Final, hasCode, messageOf, SyllectaError } from "./errors.js"
import { Halt } from "./halt.js"
import { interrupted } from "./interrupted.js"
import type { Lock } from "./lock.js"
import { onAbort } from "./time.js"
import { saveFinal } from "./value.js"

/** How long a request that was cut off may still arrive. The next caller reconciles only after that. */
const lateRequestMs = 10_000

/** Work is the function of `once`. It should stop when signal is aborted. */
export type Work<T> = (lock: Pick<Lock, "signal" | "fence" | "takeover">) => T | PromiseLike<T>

/** Finding is what `reconcile` has found out about an earlier attempt. */
export type Finding<T> = { happened: true; value: T } | { happened: false }

type Options<T> = { signal?: AbortSignal; atMostOnce?: boolean; reconcile?: Work<Finding<T>> }

/** run returns the value that reconcile finds, or else that of work. It ends the lock if either throws. */
export async function run<T>(lock: Lock, work: Work<T>, { signal, atMostOnce, reconcile }: Options<T>): Promise<T> {
  const abort = new Halt()
  const listeners = [lock.lost, signal].map((signal) => onAbort(signal, (reason) => abort.abort(reason)))
  const view = {
    get signal() {
      return abort.signal
    },
    fence: lock.fence,
    takeover: lock.takeover,
  }
  try {
    if (reconcile && lock.takeover !== false) {
      const finding = await reconcile(view)
      if (finding?.happened === true) return finding.value
      if (finding?.happened !== false) throw new TypeError("reconcile must return { happened: true, value } or { happened: false }")
      lock.lost.throwIfAborted() // reads the clock, while the timer may be late
      abort.throwIfAborted()
    }
    const value = await work(view)
    // A generator has not begun its work, and JSON would save it as a success: {}.
    if (Object.prototype.toString.call(value).endsWith("Generator]")) throw new TypeError("once cannot save what a generator yields; return a list")
    return value
  } catch (error) {
    if (error instanceof Final) {
      await saveFinal(error, (result) => lock.complete(result)).catch((failure) => {
        throw unsaved(failure, { cause: error })
      })
      throw error
    }
    if (lock.lost.aborted) throw new SyllectaError("lock_lost", "the lock was lost before the work was done", { cause: error })
    // Interrupted work may have had its effect.
    const inDoubt = abort.aborted || interrupted(error)
    // If these requests fail, the lease ends the lock, and the caller needs its own error.
    if (reconcile) await lock.lapse(inDoubt ? lateRequestMs : undefined).catch(() => {})
    else if (atMostOnce && inDoubt) lock.stopRenewing()
    else await lock.release().catch(() => {})
    throw error
  } finally {
    for (const stopListening of listeners) stopListening()
  }
}

export function unsaved(error: unknown, details: { value?: unknown; cause: unknown }): SyllectaError {
  const code = hasCode(error, "lock_lost") ? "lock_lost" : "outcome_unknown"
  return new SyllectaError(code, `the work was done, but its result could not be saved: ${messageOf(error)}`, details)
}
