// Whether the runtime's ways to send a request are as the runtime has made them.

export const hasNodeModules = (): boolean => Boolean(globalThis.process?.getBuiltinModule)

/** Other runtimes imitate the modules of Node, but not in every detail. */
export const inNode: boolean = !["Bun", "Deno", "WebSocketPair"].some((name) => name in globalThis)

/** Workers forbid a request to wait for the I/O of another. */
export const inWorker: boolean = "WebSocketPair" in globalThis || "EdgeRuntime" in globalThis

/** Where the versions of undici keep what setGlobalDispatcher was given. */
const legacySlot = Symbol.for("undici.globalDispatcher.1")
const currentSlot = Symbol.for("undici.globalDispatcher.2")

/** From undici 8 on, which Node 26 includes, fetch uses the dispatcher in currentSlot. */
const fetchUsesCurrentSlot = parseInt(globalThis.process?.versions?.undici ?? "") >= 8

type Dispatcher = Record<string | symbol, unknown>

/** The checks run for each operation, so they keep what cannot change: the modules, what an adapter wraps, and the source of a function. */
let channels: typeof import("node:diagnostics_channel") | undefined
let httpModules: { request: { name: string } }[] | undefined
let lastProbe: { legacy: Dispatcher; current: Dispatcher; wraps: boolean } | undefined

function sourceTest(pattern: RegExp): (action: unknown) => boolean {
  const known = new WeakMap<object, boolean>()
  return (action) => {
    if (typeof action !== "function") return false
    if (!known.has(action)) known.set(action, pattern.test(String(action)))
    return known.get(action)!
  }
}

const isNodeFetch = sourceTest(/internal\/deps\/undici/)
const isNativeFetch = sourceTest(/^function fetch\(\) \{\s*\[native code\]/)
const isDenoFetch = sourceTest(/^function fetch\(.*\b(lazyFetch|requiredArguments)\(/s)
const isNodeRequest = sourceTest(/(new |Construct\()ClientRequest\b/)

/** fetchIsPlain reports whether fetch is Node's own, with no proxy, mock or setting. What it does not recognise stays with fetch. */
export function fetchIsPlain(): boolean {
  if (!isNodeFetch(globalThis.fetch)) return false
  if (hasNodeModules() && (channels ??= process.getBuiltinModule("node:diagnostics_channel")).hasSubscribers("undici:request:create")) return false
  const current: Dispatcher | undefined = Reflect.get(globalThis, currentSlot)
  const legacy: Dispatcher | undefined = Reflect.get(globalThis, legacySlot)
  return isDefault(current) && (isDefault(legacy) || isLegacyWrapper(legacy, current))
}

/** fetchIsNative reports whether fetch is that of Bun or a browser. A bound function or a Proxy prints no name. */
export const fetchIsNative = (): boolean => isNativeFetch(globalThis.fetch)

/** fetchIsDenos reports whether fetch is Deno's own. A wrapper may choose the connections itself, for example those to a proxy. */
export const fetchIsDenos = (): boolean => "Deno" in globalThis && isDenoFetch(globalThis.fetch)

/** requestIsPlain reports whether node:http and node:https have their own request. Mocks and tracers replace it. */
export function requestIsPlain(): boolean {
  httpModules ??= [process.getBuiltinModule("node:http"), process.getBuiltinModule("node:https")]
  return httpModules.every(({ request }) => request.name === "request" && isNodeRequest(request))
}

/** isDefault recognises the dispatcher that the first use of fetch leaves behind: an Agent without options or interceptors. */
function isDefault(dispatcher: Dispatcher | undefined): boolean {
  if (!dispatcher) return true
  if (!isUnmodified(dispatcher, "Agent")) return false
  const symbols = Object.getOwnPropertySymbols(dispatcher)
  const [options, factory] = ["options", "factory"].map((name) => dispatcher[symbols.find(({ description }) => description === name) ?? name])
  if (!options || typeof factory !== "function" || factory.name !== "defaultFactory") return false
  return Object.values(options).every((value) => value === undefined || value === Infinity)
}

/**
 * isLegacyWrapper recognises the adapter through which undici 8 offers the current dispatcher to older versions. A program can put
 * its own proxy agent into such an adapter, too. So where fetch uses the adapter, it must wrap the current dispatcher.
 */
function isLegacyWrapper(legacy: Dispatcher | undefined, current: Dispatcher | undefined): boolean {
  if (!legacy || !isUnmodified(legacy, "Dispatcher1Wrapper")) return false
  if (fetchUsesCurrentSlot) return true
  if (!current) return false
  if (lastProbe?.legacy !== legacy || lastProbe.current !== current) {
    lastProbe = { legacy, current, wraps: wraps(legacy, current) }
  }
  return lastProbe.wraps
}

/**
 * wraps reports whether an adapter forwards to an agent. The adapter keeps its target in a private field, so wraps calls it without
 * a handler, and watches the agent. The adapter looks up its target's dispatch, and then rejects the call before anything is sent.
 */
function wraps(adapter: Dispatcher, agent: Dispatcher): boolean {
  let isReached = false
  function get() {
    isReached = true
    return () => false
  }
  if (!Reflect.defineProperty(agent, "dispatch", { get, configurable: true })) return false
  try {
    Reflect.apply(adapter.dispatch as () => boolean, adapter, [{}])
  } catch {
    // The error is about the missing handler.
  } finally {
    delete agent.dispatch
  }
  return isReached
}

/** isUnmodified reports whether a dispatcher is of exactly that class, and has no interceptors. */
function isUnmodified(dispatcher: Dispatcher, className: string): boolean {
  return dispatcher.constructor?.name === className && dispatcher.dispatch === Object.getPrototypeOf(dispatcher).dispatch
}
