// How the client finishes started work before it starts more. The clients for Go and Python have the same rule and the same numbers.
import { SyllectaError } from "./errors.js"
import type { Signal } from "./halt.js"
import { current } from "./held.js"
import { blockedSince, now, onAbort, timeOut } from "./time.js"

/** Enough for a full batch in flight, and for the next one. */
const maxClaimsUnderWay = 512
/** About four log entries. A save counts as at least minSaveBytes and at most maxSaveBytes, so 32 to 1,024 saves are under way. */
const maxSaveBytesUnderWay = 1 << 20
const minSaveBytes = 1 << 10
const maxSaveBytes = 32 << 10
/** The default timeout. A shorter one must not make a burst look like lasting overload. */
const minSheddingTimeoutMs = 15_000
const retryAfterMs = 1000

/** Slot is the permission for one call. */
export interface Slot {
  readonly line: Line
  readonly weight: number
  /** The part of the wait that counts toward the call's timeout. */
  readonly spentMs: number
}

interface Waiter {
  readonly arrivedAt: number
  hasLeft: boolean
  next?: Waiter
  admit(): void
  reject(error: unknown): void
}

/** Line is the state of one kind of call. Its waiters form a linked list, because shifting a long array is slow. */
class Line {
  used = 0
  waiting = 0
  /** When a call that this line waits for last succeeded. */
  movedAt = -Infinity
  #first?: Waiter
  #last?: Waiter

  get first(): Waiter | undefined {
    while (this.#first?.hasLeft) this.#first = this.#first.next
    if (!this.#first) this.#last = undefined
    return this.#first
  }

  push(waiter: Waiter): void {
    this.waiting++
    if (this.#last) this.#last.next = waiter
    else this.#first = waiter
    this.#last = waiter
  }

  take(weight: number, spentMs: number): Slot {
    this.used += weight
    return { line: this, weight, spentMs }
  }
}

/**
 * Intake limits the claims and the saves that are under way, including their retries. Further ones wait in order of arrival, and no
 * claim begins while a save waits. Held locks are not limited, because nested calls would deadlock.
 *
 * The wait does not count toward a call's timeout while the calls ahead of it succeed, so a burst can outlast the timeout.
 * A call that need not wait gets its slot synchronously, and without a timer.
 */
export class Intake {
  readonly #claims = new Line()
  readonly #saves = new Line()
  /** The claims of running work go first, and are never shed. They take the slots of #claims. */
  readonly #nested = new Line()
  /** The most claims that have waited since their line was last empty. */
  #peak = 0
  /** Lasting overload has been seen since the line of claims was last empty. */
  #shedding = false

  /** While this is true, a new claim must not wait for a holder in its slot. That leaves slots for the holders' nested calls. */
  get crowded(): boolean {
    return this.#claims.used >= maxClaimsUnderWay / 2 || this.#saves.first !== undefined
  }

  enterClaim(timeoutMs: number, signal?: Signal): Slot | Promise<Slot> {
    if (this.#admitsClaim()) return this.#claims.take(1, 0)
    signal?.throwIfAborted()
    if (current().length) return this.#wait(this.#nested, 1, timeoutMs, signal)
    this.#shedClaims(Math.max(timeoutMs, minSheddingTimeoutMs))
    return this.#wait(this.#claims, 1, timeoutMs, signal)
  }

  enterSave(bytes: number, timeoutMs: number): Slot | Promise<Slot> {
    const weight = Math.min(Math.max(bytes, minSaveBytes), maxSaveBytes)
    if (this.#admitsSave()) return this.#saves.take(weight, 0)
    return this.#wait(this.#saves, weight, timeoutMs)
  }

  /** noteOverload is for a call that still got `busy` after all its retries. Call it before leave. */
  noteOverload(): void {
    this.#shedding = true
  }

  /** leave frees a slot. served says that the cluster has decided the call, even if it has rejected it for good. */
  leave({ line, weight }: Slot, served: boolean): void {
    line.used -= weight
    if (served) {
      line.movedAt = now()
      this.#claims.movedAt = line.movedAt
    }
    this.#advance()
  }

  #admitsClaim(): boolean {
    return this.#claims.used < maxClaimsUnderWay && !this.#saves.first
  }

  #admitsSave(): boolean {
    return this.#saves.used < maxSaveBytesUnderWay
  }

  /** #advance gives all free slots to the waiters, so a new call that finds a free slot overtakes nobody. */
  #advance(): void {
    while (this.#saves.first && this.#admitsSave()) this.#saves.first.admit()
    while (this.#nested.first && this.#admitsClaim()) this.#nested.first.admit()
    while (this.#claims.first && this.#admitsClaim()) this.#claims.first.admit()
    if (!this.#claims.first) {
      this.#shedding = false
      this.#peak = 0
    }
  }

  #wait(queue: Line, weight: number, timeoutMs: number, signal?: Signal): Promise<Slot> {
    const line = queue === this.#nested ? this.#claims : queue
    return new Promise((resolve, reject) => {
      let countsFrom = now()
      let cancelTimer: () => void
      const stuckMs = (): number => now() - Math.max(countsFrom, line.movedAt)
      const endWait = (): void => {
        waiter.hasLeft = true
        queue.waiting--
        cancelTimer()
        stopListening()
      }
      const waiter: Waiter = {
        arrivedAt: countsFrom,
        hasLeft: false,
        admit() {
          const spentMs = stuckMs()
          if (spentMs >= timeoutMs) return waiter.reject(timedOut())
          endWait()
          resolve(line.take(weight, spentMs))
        },
        reject(error) {
          endWait()
          reject(error)
        },
      }
      const giveUp = (error: unknown): void => {
        waiter.reject(error)
        this.#advance()
      }
      const checkAfter = (ms: number): void => {
        const dueAt = now() + ms
        cancelTimer = timeOut(ms, () => {
          // As in a call's own retries, a blocked event loop does not use up the timeout.
          countsFrom = Math.min(now(), Math.max(countsFrom, line.movedAt) + blockedSince(dueAt))
          const leftMs = timeoutMs - stuckMs()
          if (leftMs > 0) checkAfter(leftMs)
          else giveUp(timedOut())
        })
      }
      const stopListening = onAbort(signal, giveUp)
      checkAfter(timeoutMs)
      queue.push(waiter)
    })
  }

  /**
   * #shedClaims is called when a claim arrives. If the line still grows when a claim has waited for twice the timeout, the load is
   * no burst. From then on, claims wait for only a third of the timeout, so that the line is gone soon after the overload.
   */
  #shedClaims(timeoutMs: number): void {
    const grows = this.#claims.waiting > this.#peak
    this.#peak = Math.max(this.#peak, this.#claims.waiting)
    if (!grows && !this.#shedding) return
    for (let oldest = this.#claims.first; oldest; oldest = this.#claims.first) {
      const limitMs = this.#shedding ? timeoutMs / 3 : 2 * timeoutMs
      if (now() - oldest.arrivedAt <= limitMs) return
      this.#shedding = true
      oldest.reject(busy())
    }
  }
}

function timedOut(): SyllectaError {
  return new SyllectaError("unavailable", "the cluster is unavailable: timed out behind earlier requests, none of which succeeded")
}

/** busy has the form in which a caller gets the cluster's own `busy`, so that a program handles both alike. */
function busy(): SyllectaError {
  const message = "this client starts jobs faster than the cluster completes them; the claim was not sent"
  const cause = new SyllectaError("busy", message, { status: 503, retryAfterMs })
  return new SyllectaError("unavailable", message, { retryAfterMs, cause })
}
