import { now } from "./time.js"

/** How long a node may owe a response before another one is asked. */
export const patienceMs = 1000
/** How long a node counts as silent, unless it responds. An election ends within that time. */
export const memoryMs = 3000
const maxNodes = 64
/** How many requests a silent node gets in a second. Each of them takes a connection. */
const maxTries = 8

type Times = { heardAt: number; silentAt: number; probedAt: number; triedAt: number; tries: number }

/** Silence knows which nodes accept connections and respond to nothing, as a frozen process does. It names them by their origin. */
export class Silence {
  readonly #nodes = new Map<string, Times>()
  /** Spares each operation a search and a look at the clock while all nodes respond. */
  #anyMissed = false

  has(origin: string): boolean {
    return this.#anyMissed && now() < this.#times(origin).silentAt + memoryMs
  }

  /** admits counts a request, and reports whether it may leave. */
  admits(origin: string): boolean {
    if (!this.has(origin)) return true
    const times = this.#times(origin)
    if (now() >= times.triedAt + patienceMs) Object.assign(times, { triedAt: now(), tries: 0 })
    return ++times.tries <= maxTries
  }

  heard(origin: string): void {
    Object.assign(this.#times(origin), { heardAt: now(), silentAt: -Infinity })
  }

  /** missed notes that a request is overdue. A node that has responded to others since is only slow. */
  missed(origin: string, sentAt: number): void {
    this.#anyMissed = true
    const times = this.#times(origin)
    if (times.heardAt < sentAt) times.silentAt = now()
  }

  /** watch calls probe once a second, however many callers wait at a node. It returns when to call it again. */
  watch(origin: string, probe: () => void): number {
    const times = this.#times(origin)
    if (now() >= times.probedAt + patienceMs) {
      if (now() < times.probedAt + memoryMs) this.missed(origin, times.probedAt)
      times.probedAt = now()
      probe()
    }
    return times.probedAt + patienceMs
  }

  #times(origin: string): Times {
    const known = this.#nodes.get(origin)
    if (known) return known
    if (this.#nodes.size >= maxNodes) this.#nodes.clear()
    const times = { heardAt: -Infinity, silentAt: -Infinity, probedAt: -Infinity, triedAt: -Infinity, tries: 0 }
    this.#nodes.set(origin, times)
    return times
  }
}
