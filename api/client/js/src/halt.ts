/** Halt is an AbortController for the client's own use. A real signal costs more than the rest of a call, so it is made on demand. */
export class Halt {
  aborted = false
  reason: unknown
  #listeners?: Set<() => void>
  #controller?: AbortController

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    if (this.aborted) this.#controller.abort(this.reason)
    return this.#controller.signal
  }

  abort(reason?: unknown): void {
    if (this.aborted) return
    this.aborted = true
    this.reason = reason
    this.#controller?.abort(reason)
    for (const listener of this.#listeners ?? []) listener()
  }

  throwIfAborted(): void {
    if (this.aborted) throw this.reason
  }

  addEventListener(_type: "abort", listener: () => void): void {
    this.#listeners ??= new Set()
    this.#listeners.add(listener)
  }

  removeEventListener(_type: "abort", listener: () => void): void {
    this.#listeners?.delete(listener)
  }
}

/** Signal is what an AbortSignal and a Halt have in common. */
export type Signal = Readonly<Pick<Halt, "aborted" | "reason" | "throwIfAborted" | "addEventListener" | "removeEventListener">>
