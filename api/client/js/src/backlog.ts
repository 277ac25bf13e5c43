// Reports that the cluster has not got yet: saves, releases and withdrawals.
import { messageOf } from "./errors.js"
import { delayExit } from "./exit.js"
import { inWorker } from "./plain.js"
import { isVerdict } from "./problem.js"
import { after, backoffMs, now, sleep } from "./time.js"
import { warn } from "./warn.js"

/** Saves and other reports have these limits each, so that the withdrawals of an outage displace no result. */
const maxReports = 10_000
const maxBytes = 32 << 20
const maxAtOnce = 8
const maxPauseMs = 1000
const flushCheckMs = 20
/** Workers end the timers and requests of a report without a word, unless waitUntil keeps them. */
const abandonedAfterMs = 15_000

/** How long one try may take, and how long a report may delay the exit of the process. */
const kinds = {
  save: { tryMs: 5000, exitMs: 60_000 },
  other: { tryMs: 2500, exitMs: 250 },
}
type Kind = keyof typeof kinds

export interface Report {
  kind: Kind
  scope: string
  bytes: number
  /** For how long it is repeated. */
  forMs: number
  /** Makes one try, within timeoutMs for each request. If it returns a number, it is called again after that many milliseconds. */
  send(timeoutMs: number): Promise<number | void>
}

interface Entry {
  kind: Kind
  bytes: number
  activeAt: number
}

/**
 * Backlog repeats reports until the cluster gives a verdict. Each report runs in the asynchronous context of its own caller,
 * because a hook may take a credential from there, and Workers forbid one request to do the I/O of another.
 */
export class Backlog {
  readonly #entries = new Set<Entry>()
  readonly #used = { save: { count: 0, bytes: 0 }, other: { count: 0, bytes: 0 } }
  readonly #waiting: Record<Kind, (() => void)[]> = { save: [], other: [] }
  #underWay = 0
  #failures = 0
  /** After a failure, all reports pause together. That bounds the dials, and leaves a moment in which the process can end. */
  #paused = false
  #warned = false
  #allowExit?: () => void

  add(report: Report): void {
    const { kind, scope, bytes } = report
    this.#dropAbandoned()
    if (this.#used[kind].count < maxReports && this.#used[kind].bytes + bytes <= maxBytes) return void this.#repeat(report, this.#enter(kind, bytes))
    if (!this.#warned) warn(scope, "too many reports (saves and releases) are pending; results may be lost, and keys may stay locked")
    this.#warned = true
  }

  /** include lets flush wait for a request that no caller awaits. */
  include(request: Promise<unknown>): void {
    const entry = this.#enter("other", 0)
    const leave = (): void => this.#leave(entry)
    request.then(leave, leave)
  }

  /** flush has a timer of its own, because Workers forbid a request to wait for a promise of another. */
  async flush(signal?: AbortSignal): Promise<void> {
    for (this.#dropAbandoned(); this.#entries.size; this.#dropAbandoned()) await sleep(flushCheckMs, signal)
  }

  async #repeat({ kind, scope, forMs, send }: Report, entry: Entry): Promise<void> {
    const ends = now() + forMs
    try {
      for (let round = 0, delayMs = pauseMs(0); ; round++) {
        if (delayMs) await new Promise<void>((resolve) => after(delayMs, resolve, { background: true }))
        await this.#takeSlot(kind)
        // A function that was frozen beyond the end still gets one try.
        const last = (entry.activeAt = now()) >= ends
        try {
          const againMs = await send(kinds[kind].tryMs)
          this.#failures = 0
          if (againMs === undefined) return
          delayMs = againMs
        } catch (error) {
          if (isVerdict(error) || last) return kind === "save" ? warn(scope, `a result could not be saved: ${messageOf(error)}`) : undefined
          this.#paused = true
          delayMs = inWorker ? pauseMs(round) : 0
        } finally {
          this.#leaveSlot()
        }
      }
    } finally {
      this.#leave(entry)
    }
  }

  /** Workers limit the connections of each request themselves. */
  #takeSlot(kind: Kind): Promise<void> | undefined {
    if (inWorker) return undefined
    const slot = new Promise<void>((resolve) => this.#waiting[kind].push(resolve))
    this.#admit()
    return slot
  }

  #leaveSlot(): void {
    if (inWorker) return
    if (--this.#underWay > 0 || !this.#paused) return this.#admit()
    const resume = (): void => {
      this.#paused = false
      this.#admit(true)
    }
    after(pauseMs(this.#failures++), resume, { background: true })
  }

  /** Saves go first. After a pause one other report does, or a full cluster would keep all keys locked. */
  #admit(afterPause = false): void {
    const { save, other } = this.#waiting
    for (; !this.#paused && this.#underWay < maxAtOnce && save.length + other.length; afterPause = false) {
      this.#underWay++
      const next = (afterPause && other.shift()) || save.shift() || other.shift()
      next!()
    }
  }

  #enter(kind: Kind, bytes: number): Entry {
    const entry = { kind, bytes, activeAt: now() }
    this.#entries.add(entry)
    this.#used[kind].count++
    this.#used[kind].bytes += bytes
    if (!inWorker) this.#allowExit ??= delayExit(() => kinds[this.#used.save.count ? "save" : "other"].exitMs)
    return entry
  }

  #leave(entry: Entry): void {
    if (!this.#entries.delete(entry)) return
    this.#used[entry.kind].count--
    this.#used[entry.kind].bytes -= entry.bytes
    if (this.#entries.size) return
    this.#allowExit?.()
    this.#allowExit = undefined
    this.#warned = false
  }

  #dropAbandoned(): void {
    if (inWorker) for (const entry of this.#entries) if (now() > entry.activeAt + abandonedAfterMs) this.#leave(entry)
  }
}

const pauseMs = (round: number): number => Math.min(backoffMs(round), maxPauseMs)
