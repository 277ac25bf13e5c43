import type { Signal } from "./halt.js"

/** setTimeout fires at once for a longer delay. */
const maxDelayMs = 2 ** 31 - 1

/** now is a time in milliseconds that a change of the wall clock leaves alone. */
export const now = (): number => performance.now()

/** after calls action later, and returns the function that cancels it. A background timer lets the process end. */
export function after(ms: number, action: () => void, { background = false } = {}): () => void {
  const timer = setTimeout(action, Math.max(0, Math.min(ms, maxDelayMs)))
  if (background) timer.unref?.()
  return () => clearTimeout(timer)
}

/** Node's own timers, because the global ones may be a test's fakes. Some runtimes lack them. */
const nodeTimers = globalThis.process?.getBuiltinModule?.("node:timers")

/** afterThisTurn calls action at the end of this turn of the event loop. Without Node's timers, it uses a timer of 0 ms. */
export function afterThisTurn(action: () => void): void {
  if (nodeTimers) nodeTimers.setImmediate(action)
  else after(0, action)
}

/** A timer that is later than this shows that the event loop was blocked, or the process stopped. */
const maxJitterMs = 250
const catchUpMs = 1000

/** blockedSince returns for how long the process could not run, given the time at which it should have. */
export function blockedSince(dueAt: number): number {
  const lateMs = now() - dueAt
  return lateMs > maxJitterMs ? lateMs : 0
}

/** timeOut is after for a request. A blocked event loop runs its timers before it reads the responses, so those get a moment more. */
export function timeOut(ms: number, action: () => void): () => void {
  const dueAt = now() + ms
  let cancel = after(ms, () => (blockedSince(dueAt) ? (cancel = after(catchUpMs, action)) : action()))
  return () => cancel()
}

/** onAbort calls action when signal is aborted, and returns the function that stops listening. */
export function onAbort(signal: Signal | undefined, action: (reason: unknown) => void): () => void {
  const listener = () => action(signal?.reason)
  if (signal?.aborted) listener()
  signal?.addEventListener("abort", listener)
  return () => signal?.removeEventListener("abort", listener)
}

export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  let stopListening: () => void
  return new Promise<void>((resolve, reject) => {
    const cancel = after(ms, resolve)
    stopListening = onAbort(signal, (reason) => {
      cancel()
      reject(reason)
    })
  }).finally(() => stopListening())
}

const minBackoffMs = 50
const maxBackoffMs = 2000

/** backoffMs is the pause after a round of attempts, counted from 0. Its jitter keeps callers apart. */
export function backoffMs(round: number): number {
  return Math.min(minBackoffMs * 2 ** round, maxBackoffMs / 2) * (1 + Math.random())
}
