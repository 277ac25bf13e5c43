// The slots and the queues of the intake.

/** Slot is the permission for one call. */
export interface Slot {
  readonly line: Line
  readonly weight: number
  readonly scope: string
  /** The scope of the started work that needs this call, which is then a save or a nested claim. */
  readonly workScope: string | undefined
  readonly nested: boolean
  /** The cluster has rejected this claim in a slot of the reserve, so it now waits for a regular one. */
  readonly triedReserve: boolean
  /** Is undefined until the call is admitted. */
  budget: Budget | undefined
  isFreed: boolean
  /** The part of the wait that counts toward the call's timeout. */
  spentMs: number
}

export interface Waiter {
  readonly slot: Slot
  readonly arrivedAt: number
  admit(budget: Budget): void
  reject(error: unknown): void
}

/** Budget is how much more weight may be under way. The last call that was admitted can make it negative. */
export interface Budget {
  free: number
}

/** Waiters is a queue that a waiter can leave at any time. It keeps its iterator, because a new one would pass all deleted entries. */
export class Waiters {
  readonly #all = new Set<Waiter>()
  readonly #rest = this.#all.values()
  #first: Waiter | undefined

  get size(): number {
    return this.#all.size
  }

  get first(): Waiter | undefined {
    return this.#first
  }

  add(waiter: Waiter): void {
    this.#all.add(waiter)
    this.#first ??= this.#rest.next().value
  }

  delete(waiter: Waiter): void {
    this.#all.delete(waiter)
    if (waiter !== this.#first) return
    // An iterator that has reported its end would miss later waiters.
    this.#first = this.#all.size > 0 ? this.#rest.next().value : undefined
  }
}

/** Line is the state of one kind of call. Each waiter is in either waiting or #nested, and also in a queue of byScope. */
export class Line {
  readonly regular: Budget
  readonly reserve: Budget
  readonly waiting = new Waiters()
  /** The claims of running work go first, and are never shed. */
  readonly #nested = new Waiters()
  /** Has no empty queue. */
  readonly byScope = new Map<string, Waiters>()
  /** When a call that this line waits for last succeeded. */
  movedAt = -Infinity

  constructor(capacity: number, reserve: number) {
    this.regular = { free: capacity }
    this.reserve = { free: reserve }
  }

  get first(): Waiter | undefined {
    return this.#nested.first ?? this.waiting.first
  }

  newSlot(weight: number, scope: string, workScope?: string, nested = false, triedReserve = false): Slot {
    return { line: this, weight, scope, workScope, nested, triedReserve, budget: undefined, isFreed: false, spentMs: 0 }
  }

  add(waiter: Waiter): void {
    const key = scopeQueueOf(waiter)
    const ofScope = this.byScope.get(key) ?? new Waiters()
    this.byScope.set(key, ofScope)
    ofScope.add(waiter)
    this.#queueOf(waiter).add(waiter)
  }

  delete(waiter: Waiter): void {
    const key = scopeQueueOf(waiter)
    const ofScope = this.byScope.get(key)!
    ofScope.delete(waiter)
    if (ofScope.size === 0) this.byScope.delete(key)
    this.#queueOf(waiter).delete(waiter)
  }

  #queueOf({ slot }: Waiter): Waiters {
    return slot.nested ? this.#nested : this.waiting
  }
}

/** scopeQueueOf separates the waiters of a scope that the reserve treats differently, so that they do not block each other. */
function scopeQueueOf({ slot }: Waiter): string {
  return `${slot.nested} ${slot.triedReserve} ${slot.scope}`
}
