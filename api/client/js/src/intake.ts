// How the client finishes started work before it starts more. The clients for Go and Python have the same rule and the same numbers.
import { SyllectaError } from "./errors.js"
import type { Signal } from "./halt.js"
import { heldScope } from "./held.js"
import { Line, type Budget, type Slot, type Waiter } from "./line.js"
import { Reserve } from "./reserve.js"
import { blockedSince, now, onAbort, timeOut } from "./time.js"

/** Enough for a full batch in flight, and for the next one. */
const maxClaimsUnderWay = 512
/** About four log entries. A save counts as at least minSaveBytes and at most maxSaveBytes, so 32 to 1,024 saves are under way. */
const maxSaveBytesUnderWay = 1 << 20
const minSaveBytes = 1 << 10
const maxSaveBytes = 32 << 10
const reserveClaims = 32
const reserveSaveBytes = 3 * maxSaveBytes
/** The default timeout. A shorter one must not make a burst look like lasting overload. */
const minSheddingTimeoutMs = 15_000
const retryAfterMs = 1000

/** Ending is "served" if the cluster has decided the call, even if it has rejected it for good. */
export type Ending = "served" | "busy" | "failed"

/**
 * Intake limits the claims and the saves that are under way, including their retries. Further ones wait in order of arrival, and no
 * claim begins while a save waits. Held locks are not limited, because nested calls would deadlock.
 *
 * The wait does not count toward a call's timeout while the calls ahead of it succeed, so a burst can outlast the timeout.
 * A call that need not wait gets its slot synchronously, and without a timer.
 *
 * Two rules protect the calls that the cluster would serve at once. A scope with only a few calls uses a small reserve of slots, so
 * it does not wait for other scopes. And a shed claim is still sent if its caller would run the work anyway: see enterLastChance.
 */
export class Intake {
  readonly #claims = new Line(maxClaimsUnderWay, reserveClaims)
  readonly #saves = new Line(maxSaveBytesUnderWay, reserveSaveBytes)
  /** This line moves whenever the cluster decides a call of any line, or rejects an attempt with `busy`. */
  readonly #lastChances = new Line(maxClaimsUnderWay, 0)
  readonly #reserve = new Reserve()
  /** The most claims that have waited since their line was last empty. */
  #peak = 0
  /** Lasting overload has been seen since the line of claims was last empty. */
  #shedding = false

  /** While this is true, a new claim must not wait for a holder in its slot. That leaves slots for the holders' nested calls. */
  get crowded(): boolean {
    return this.#claims.regular.free <= maxClaimsUnderWay / 2 || this.#saves.first !== undefined
  }

  /**
   * While this is true, a lock that a shed claim has got must be given back. Otherwise such claims would keep the line of saves
   * from ever emptying, and no other claim could begin.
   */
  get startedWorkWaits(): boolean {
    return this.#reserve.unfinished.size > 0
  }

  get #respondedAt(): number {
    return this.#lastChances.movedAt
  }

  enterClaim(scope: string, triedReserve: boolean, timeoutMs: number, signal?: Signal): Slot | Promise<Slot> {
    const outerScope = heldScope()
    const nested = outerScope !== undefined
    return this.#enter(this.#claims.newSlot(1, scope, outerScope, nested, triedReserve), timeoutMs, signal)
  }

  /**
   * enterLastChance is for a claim whose caller would run the work unprotected, because enterClaim has failed with the error shed.
   * Only the cluster knows whether that work has run before.
   *
   * If the cluster has responded to no call since the claim arrived, it is probably down, and the claim fails without further delay.
   */
  enterLastChance(scope: string, shed: unknown, arrivedAt: number, timeoutMs: number, signal?: Signal): Slot | Promise<Slot> {
    const slot = this.#lastChances.newSlot(1, scope)
    slot.spentMs = now() - this.#respondedAt
    if (this.#respondedAt <= arrivedAt || slot.spentMs >= timeoutMs) throw shed
    return this.#enter(slot, timeoutMs, signal)
  }

  enterSave(scope: string, bytes: number, timeoutMs: number): Slot | Promise<Slot> {
    const weight = Math.min(Math.max(bytes, minSaveBytes), maxSaveBytes)
    return this.#enter(this.#saves.newSlot(weight, scope, scope), timeoutMs)
  }

  /** noteResponse notes that the cluster is not down. */
  noteResponse(): void {
    this.#lastChances.movedAt = now()
  }

  /** leave notes how a call has ended, and frees its slot. */
  leave(slot: Slot, ending: Ending): void {
    // Only these calls are ahead of the waiting ones. The success of others must not keep a stuck line from timing out.
    const wasInLine = slot.budget === this.#claims.regular || slot.budget === this.#saves.regular
    if (ending !== "failed") this.#reserve.isOpen = true
    if (ending === "served") this.noteResponse()
    if (wasInLine && ending === "busy") this.#shedding = true // the overload has outlasted all retries
    if (wasInLine && ending === "served") {
      slot.line.movedAt = this.#respondedAt
      this.#claims.movedAt = this.#respondedAt
    }
    this.free(slot)
  }

  /** free passes a slot on, even if its call continues. */
  free(slot: Slot): void {
    if (!slot.isFreed) {
      slot.isFreed = true
      slot.budget!.free += slot.weight
      this.#reserve.underWay.add(slot.scope, -1)
    }
    this.#advance()
  }

  #enter(slot: Slot, timeoutMs: number, signal?: Signal): Slot | Promise<Slot> {
    const { line, nested } = slot
    if (this.#isOpen(line)) return this.#take(slot, line.regular)
    signal?.throwIfAborted()
    if (this.#reserve.admits(slot)) return this.#take(slot, line.reserve)

    const sheddingTimeoutMs = Math.max(timeoutMs, minSheddingTimeoutMs)
    if (line === this.#claims && !nested) this.#shedClaims(sheddingTimeoutMs)
    if (line === this.#lastChances) shedOlderThan(line, sheddingTimeoutMs)
    return this.#wait(slot, timeoutMs, signal)
  }

  #isOpen(line: Line): boolean {
    const behindSaves = line === this.#claims && this.#saves.first !== undefined
    return line.regular.free > 0 && !behindSaves
  }

  #take(slot: Slot, budget: Budget): Slot {
    slot.budget = budget
    budget.free -= slot.weight
    this.#reserve.underWay.add(slot.scope, 1)
    return slot
  }

  /** #advance gives all free slots to the waiters, so a new call that finds its line open overtakes nobody. */
  #advance(): void {
    this.#advanceLine(this.#saves)
    this.#advanceLine(this.#claims)
    this.#advanceLine(this.#lastChances)
    if (this.#claims.waiting.size === 0) {
      this.#shedding = false
      this.#peak = 0
    }
  }

  #advanceLine(line: Line): void {
    while (line.first && this.#isOpen(line)) line.first.admit(line.regular)
    for (let waiter = this.#reserve.next(line); waiter; waiter = this.#reserve.next(line)) waiter.admit(line.reserve)
  }

  #wait(slot: Slot, timeoutMs: number, signal?: Signal): Promise<Slot> {
    const { line, workScope } = slot
    return new Promise((resolve, reject) => {
      let countsFrom = now() - slot.spentMs
      let cancelTimer: () => void
      const stuckMs = (): number => now() - Math.max(countsFrom, line.movedAt)
      const endWait = (): void => {
        line.delete(waiter)
        this.#reserve.unfinished.add(workScope, -1)
        cancelTimer()
        stopListening()
      }
      const waiter: Waiter = {
        slot,
        arrivedAt: now(),
        admit: (budget) => {
          slot.spentMs = stuckMs()
          if (slot.spentMs >= timeoutMs) return waiter.reject(timedOut())
          endWait()
          resolve(this.#take(slot, budget))
        },
        reject: (error) => {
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
      checkAfter(timeoutMs - slot.spentMs)
      line.add(waiter)
      this.#reserve.unfinished.add(workScope, 1)
    })
  }

  /**
   * #shedClaims is called when a claim arrives. If the line still grows when a claim has waited for twice the timeout, the load is
   * no burst. From then on, claims wait for only a third of the timeout, so that the line is gone soon after the overload.
   */
  #shedClaims(timeoutMs: number): void {
    const waiting = this.#claims.waiting.size
    const grows = waiting > this.#peak
    this.#peak = Math.max(this.#peak, waiting)
    if (grows && longestWaitMs(this.#claims) > 2 * timeoutMs) this.#shedding = true
    if (this.#shedding) shedOlderThan(this.#claims, timeoutMs / 3)
  }
}

function longestWaitMs({ waiting }: Line): number {
  return waiting.first ? now() - waiting.first.arrivedAt : 0
}

function shedOlderThan(line: Line, limitMs: number): void {
  while (longestWaitMs(line) > limitMs) line.waiting.first!.reject(busy())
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
