// Which keys the calling code holds. A runtime without AsyncLocalStorage cannot tell, so there a call that
// waits for itself ends with in_progress.
import type { AsyncLocalStorage } from "node:async_hooks"
import type { Signal } from "./halt.js"

export interface RecordID {
  apiKey: string
  origins: string[]
  scope: string
  key: string
}

/** Hold hides its id in a function, because Node prints the context of a promise along with it. */
export interface Hold {
  ended: boolean
  scope: string
  covers: (id: RecordID) => boolean
  /** What the function has returned. Only for that promise is it certain that the function waits for it. */
  returned?: unknown
}

/** The storage is global, because a program can load both builds of this package. */
const slot = Symbol.for("syllecta.held")
const shared = globalThis as { [slot]?: AsyncLocalStorage<Hold[]>; AsyncLocalStorage?: typeof AsyncLocalStorage }

function storage(): AsyncLocalStorage<Hold[]> | undefined {
  if (shared[slot]) return shared[slot]
  // An import would break bundles for Workers and browsers.
  const Storage = shared.AsyncLocalStorage ?? globalThis.process?.getBuiltinModule?.("node:async_hooks")?.AsyncLocalStorage
  return (shared[slot] = Storage && new Storage())
}

export const current = (): Hold[] => storage()?.getStore()?.filter(({ ended }) => !ended) ?? []

/** heldScope returns the scope of the innermost key that the calling code holds, or undefined if it holds none. */
export const heldScope = (): string | undefined => current().at(-1)?.scope

/** holdOf finds the function that holds a key, if the calling code is that function or a task that it has started. */
export const holdOf = (id: RecordID): Hold | undefined => current().find(({ covers }) => covers(id))

/** holding calls work, which holds the key until it ends or lost is aborted. */
export async function holding<T>(id: RecordID, lost: Signal, work: (hold: Hold) => Promise<T>): Promise<T> {
  const covers = ({ apiKey, origins, scope, key }: RecordID) =>
    !lost.aborted && key === id.key && scope === id.scope && apiKey === id.apiKey && origins.some((origin) => id.origins.includes(origin))
  const hold: Hold = { ended: false, scope: id.scope, covers }
  try {
    return await (storage()?.run([...current(), hold], work, hold) ?? work(hold))
  } finally {
    hold.ended = true
    hold.returned = undefined
  }
}
