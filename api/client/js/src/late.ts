// Timeouts in frameworks that respond through node:http. A timeout responds while the handler still works, so the key must stay held.
import { AsyncLocalStorage } from "node:async_hooks"
import { ServerResponse, type OutgoingHttpHeaders } from "node:http"
import { bytesOf, setHeaders } from "./node.js"
import { mayBeTimeout, timeoutStatuses, type Recorder } from "./recorder.js"
import { fieldsOf } from "./replay.js"

/** Call is one call of a handler. A handler that has returned may still work in callbacks. */
interface Call {
  state: "running" | "returned" | "failed"
  result?: unknown
  /** The value of the handler's promise, once that is fulfilled. */
  value?: unknown
  onEnd?: () => void
}

/** The call on whose behalf code runs. The timer of a timeout belongs to another call than the handler's, or to none. */
const current = new AsyncLocalStorage<Call>()
/** The handler that each request has reached last. */
const reached = new WeakMap<object, Call>()
const watched = new WeakSet<object>()
/** The response of each protected request, and what to do once its author has called end. */
const responses = new WeakMap<object, { res: ServerResponse; afterEnd?: () => void }>()

/** call runs a handler of a request. */
export function call<T>(request: object, handler: () => T): T {
  const own: Call = { state: "running" }
  const end = (state: Call["state"], value?: unknown) => {
    own.state = state
    own.value = value
    own.onEnd?.()
  }
  const fail = (error: unknown) => {
    end("failed")
    throw error
  }
  reached.set(request, own)
  watchEnd(request)
  try {
    const result = (own.result = current.run(own, handler))
    // The framework gets the new promise, so that a rejection which it ignores still counts as unhandled.
    if (result instanceof Promise) return result.then((value) => (end("returned", value), value), fail) as T
    end("returned")
    return result
  } catch (error) {
    return fail(error)
  }
}

/** watch returns a handler that acts as the given one. For a request that has been through call, it notes its start and its end. */
export function watch<Handler extends (...args: never[]) => unknown>(handler: Handler): Handler {
  if (watched.has(handler)) return handler
  const proxy = new Proxy(handler, {
    apply(target, self, args) {
      const run = () => Reflect.apply(target, self, args)
      return reached.has(args[0]) ? call(args[0], run) : run()
    },
  })
  watched.add(proxy)
  return proxy
}

/** watchEnd wraps the outermost method end of the response. Middleware such as compression calls the inner ones only later. */
function watchEnd(request: object): void {
  const response = responses.get(request)
  if (!response || watched.has(response.res.end)) return
  const { res } = response
  const { end } = res
  res.end = (...args: unknown[]) => {
    const result = Reflect.apply(end, res, args)
    response.afterEnd?.()
    return result
  }
  watched.add(res.end)
}

/** Late adapts a framework to a handler that responds after a timeout. */
export interface Late {
  /** Says for sure that a timeout has fired. */
  timedOut(): boolean
  /** Says whether a handler that has returned this has ended, because the framework makes the response of it. */
  endsWith?(result: unknown): boolean
  /** Is called once the timeout's response is complete. What the handler writes to res or to shadow from then on is only saved. */
  diverted?(shadow: ServerResponse): { returned(value: unknown): void; responding(): boolean }
}

/** overtaking returns the argument of record that tells a timeout's response from the handler's, and holds the key after it. */
export function overtaking(request: object, res: ServerResponse, recorder: Recorder, late: Late): (status: number) => boolean {
  responses.set(request, { res })
  return (status) => {
    const handler = reached.get(request)
    recorder.handlerFailed = handler?.state === "failed"
    if (!handler || handler.state === "failed" || (handler.state === "returned" && late.endsWith?.(handler.result))) return false
    const foreign = current.getStore() !== handler
    const likely = late.timedOut() || (foreign && timeoutStatuses.includes(status))
    if (!mayBeTimeout(status) || !(likely || (foreign && handler.state === "running"))) return false

    recorder.lapseAfter()
    let closed = false
    const beginDiverting = () => {
      const shadow = divert(res, recorder, diversionRule(request, () => closed))
      return { shadow, framework: late.diverted?.(shadow) }
    }
    let diversion: ReturnType<typeof beginDiverting> | undefined
    /** The handler that was running when the diversion began early. It may end before hold is called. */
    let overtaken: Call | undefined
    // A timeout's response can take a while to close, for example behind compression, and the handler may respond meanwhile.
    responses.get(request)!.afterEnd = () => {
      const last = reached.get(request)!
      const isTimeouts = likely && current.getStore() !== last
      if (diversion || !isTimeouts) return
      diversion = current.run(last, beginDiverting)
      if (last.state === "running") overtaken = last
    }
    const hold = () => {
      closed = true
      const { shadow, framework } = (diversion ??= beginDiverting())
      const follow = (ended?: Call) => {
        const last = reached.get(request)! // middleware may have called the next handler meanwhile
        if (last.state === "running") return void (last.onEnd = () => follow(last))
        try {
          if (last === ended) framework?.returned(last.value)
        } catch {
          return void recorder.finish() // the value cannot be sent, and no caller is there to catch that
        }
        if (shadow.headersSent || framework?.responding()) return
        // A handler that returned before the timeout may still work in callbacks, whose end is hidden.
        if (last !== ended && last.state === "returned" && likely) return recorder.lapseAfter(0)
        recorder.threw ||= likely
        recorder.timedOut = likely
        void recorder.finish()
      }
      follow(overtaken)
    }
    // Loggers read the response when it closes.
    if (res.closed) setImmediate(hold)
    else res.once("close", () => process.nextTick(hold))
    return true
  }
}

/**
 * diversionRule returns a function that says whether the use of a member of the response belongs to the handler's second response.
 * Once the first response has closed, every use does. Until then, loggers and other middleware must still see the first one.
 */
function diversionRule(request: object, isClosed: () => boolean): (member: string) => boolean {
  let handlerHasBegun = false
  return (member) => {
    const isHandlers = current.getStore() === reached.get(request)
    handlerHasBegun ||= isHandlers
    // The rest of the body may come from a callback that has lost the handler's context.
    const continuesBody = handlerHasBegun && (member === "write" || member === "end")
    return isClosed() || isHandlers || continuesBody
  }
}

/** divert gives res a second response, which the recorder gets and the client does not. */
function divert(res: ServerResponse, recorder: Recorder, isDiverted: (member: string) => boolean): ServerResponse {
  const shadow = new ServerResponse(res.req)
  let begun = false
  function write(args: unknown[]) {
    if (!begun) shadow.writeHead(shadow.statusCode)
    if (!recorder.finished) recorder.write(bytesOf(args))
    if (!recorder.keepsBody) void recorder.finish()
    const callback = args.at(-1)
    if (typeof callback === "function") process.nextTick(callback)
    return !recorder.finished // nobody would read a stream without an end
  }
  Object.defineProperty(shadow, "headersSent", { get: () => begun })
  shadow.writeHead = (status: number, ...rest: unknown[]) => {
    if (begun) return shadow
    begun = true
    setHeaders(shadow, (rest.find((arg) => typeof arg === "object") ?? {}) as OutgoingHttpHeaders)
    if (recorder.finished) return shadow
    recorder.restart()
    recorder.threw ||= status >= 500
    recorder.head(status, fieldsOf(shadow.getHeaders()), {})
    return shadow
  }
  shadow.write = (...args: unknown[]) => write(args)
  shadow.end = (...args: unknown[]) => {
    write(args)
    void recorder.finish()
    return shadow
  }

  for (const name of ["setHeader", "appendHeader", "removeHeader", "getHeader", "getHeaders", "hasHeader", "writeHead", "write", "end"] as const) {
    const original = res[name]
    const method = (...args: unknown[]) => {
      if (!isDiverted(name)) return Reflect.apply(original, res, args)
      const result = Reflect.apply(shadow[name], shadow, args)
      return result === shadow ? res : result
    }
    Object.assign(res, { [name]: method })
  }
  const sent = { statusCode: res.statusCode }
  const target = () => (isDiverted("statusCode") ? shadow : sent)
  Object.defineProperty(res, "statusCode", { get: () => target().statusCode, set: (status) => (target().statusCode = status), configurable: true })
  return shadow
}
