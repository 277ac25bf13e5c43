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
  onEnd?: (value?: unknown) => void
}

/** The call on whose behalf code runs. The timer of a timeout belongs to another call than the handler's, or to none. */
const current = new AsyncLocalStorage<Call>()
/** The handler that each request has reached last. */
const reached = new WeakMap<object, Call>()
const watched = new WeakSet<object>()

/** call runs a handler of a request. */
export function call<T>(request: object, handler: () => T): T {
  const own: Call = { state: "running" }
  const end = (state: Call["state"], value?: unknown) => {
    own.state = state
    own.onEnd?.(value)
  }
  const fail = (error: unknown) => {
    end("failed")
    throw error
  }
  reached.set(request, own)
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

/** Late adapts a framework to a handler that responds after a timeout. */
export interface Late {
  /** Says for sure that a timeout has fired. */
  timedOut(): boolean
  /** Says whether a handler that has returned this has ended, because the framework makes the response of it. */
  endsWith?(result: unknown): boolean
  /** Is called when the timeout's response is sent. What is written to res or to shadow from then on is only saved. */
  diverted?(shadow: ServerResponse): { returned(value: unknown): void; responding(): boolean }
}

/** overtaking returns the argument of record that tells a timeout's response from the handler's, and holds the key after it. */
export function overtaking(request: object, res: ServerResponse, recorder: Recorder, late: Late): (status: number) => boolean {
  return (status) => {
    const handler = reached.get(request)
    recorder.handlerFailed = handler?.state === "failed"
    if (!handler || handler.state === "failed" || (handler.state === "returned" && late.endsWith?.(handler.result))) return false
    const foreign = current.getStore() !== handler
    const likely = late.timedOut() || (foreign && timeoutStatuses.includes(status))
    if (!mayBeTimeout(status) || !(likely || (foreign && handler.state === "running"))) return false

    recorder.lapseAfter()
    const hold = () => {
      const shadow = divert(res, recorder)
      const framework = late.diverted?.(shadow)
      const follow = (ended?: Call, value?: unknown) => {
        const last = reached.get(request)! // middleware may have called the next handler meanwhile
        if (last.state === "running") return void (last.onEnd = (value) => follow(last, value))
        try {
          if (last === ended) framework?.returned(value)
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
      follow()
    }
    // Loggers read the response when it closes.
    if (res.closed) setImmediate(hold)
    else res.once("close", () => process.nextTick(hold))
    return true
  }
}

/** divert gives res a second response, which the recorder gets and the client does not. */
function divert(res: ServerResponse, recorder: Recorder): ServerResponse {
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
    const method = (...args: unknown[]) => {
      const result = Reflect.apply(shadow[name], shadow, args)
      return result === shadow ? res : result
    }
    Object.assign(res, { [name]: method })
  }
  Object.defineProperty(res, "statusCode", { get: () => shadow.statusCode, set: (status) => (shadow.statusCode = status), configurable: true })
  return shadow
}
