// Which holders of a fake wait for a timer of their own, and so go on without the test. Only Node can tell.
import { current, holdOf, type Hold, type RecordID } from "./held.js"
import { inNode } from "./plain.js"

type Timer = { hasRef(): boolean; _destroyed?: boolean }

const timers = new Map<Timer, Hold[]>()
const tokens = new Set<string>()

function init(_id: number, type: string, _trigger: number, timer: object): void {
  if (type === "Timeout" && current().length) timers.set(timer as Timer, current())
}

// The other runtimes have a createHook that warns or throws.
const hook = inNode ? globalThis.process?.getBuiltinModule?.("node:async_hooks")?.createHook({ init }) : undefined

/** noteHolder watches the timers only while there is a holder, because the hook slows down every promise. */
export function noteHolder(token: string, holds: boolean): void {
  if (holds) tokens.add(token)
  else tokens.delete(token)
  if (tokens.size) hook?.enable()
  else hook?.disable()
  for (const [timer, holders] of timers) if (timer._destroyed || holders.every(({ ended }) => ended)) timers.delete(timer)
}

/** sleeps reports whether the work that holds a key has a pending timer. If the caller is part of that work, the timer is its own wait. */
export function sleeps(id: RecordID): boolean {
  return !holdOf(id) && [...timers].some(([timer, holders]) => !timer._destroyed && timer.hasRef() && holders.some(({ covers }) => covers(id)))
}
