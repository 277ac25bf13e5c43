// A client that leaves before its response, in frameworks that respond through node:http or node:http2.
//
// Node and the frameworks drop a body that has no reader: pipeline throws, and sendFile destroys its stream. But the client's retry
// needs that body. So the response goes on looking open, and closes only when the recorder has all that it can get.
import type { ServerResponse } from "node:http"
import type { Http2ServerResponse, ServerHttp2Stream } from "node:http2"
import { Socket } from "node:net"
import type { Readable } from "node:stream"
import { Grace } from "./grace.js"
import type { Recorder } from "./recorder.js"

type Listener = (...args: unknown[]) => void

/** http2StreamOf returns undefined for HTTP/1. */
export const http2StreamOf = (res: ServerResponse): ServerHttp2Stream | undefined =>
  res.req?.httpVersionMajor === 2 ? (res as unknown as Http2ServerResponse).stream : undefined

/** The response to which each stream was piped last. Many responses may share a stream, and it must not keep them all alive. */
const readers = new WeakMap<Readable, Departure>()

/**
 * Departure keeps a response open after its client has left. Each listener still gets one "close" event: at once if it belongs to
 * earlier middleware or if the body has not begun, and otherwise when the response closes here.
 */
export class Departure {
  readonly #res: ServerResponse
  readonly #socket: Socket
  readonly #recorder: Recorder
  readonly #isOpen: () => boolean
  readonly #emit: (event: string) => boolean
  readonly #earlierListeners: Set<unknown>
  #state: "connected" | "left" | "closed" = "connected"
  #looksOpen = false
  #hasHead = false
  #hasBody = false
  #isPiped = false
  #isBrokenOff = false
  #grace?: Grace
  /** What has been put off until the response closes. */
  readonly #postponed: (() => void)[] = []

  /** isOpen says that the handler's response has neither ended nor been overtaken by a timeout's. */
  constructor(res: ServerResponse, recorder: Recorder, isOpen: () => boolean) {
    const { emit, destroy } = res
    this.#res = res
    this.#socket = res.req.socket
    this.#recorder = recorder
    this.#isOpen = isOpen
    this.#emit = (event) => emit.call(res, event)
    this.#earlierListeners = new Set(["finish", "close"].flatMap((event) => res.rawListeners?.(event) ?? [])) // a mock may lack it

    res.emit = (event: string, ...args: unknown[]) => {
      // HTTP/2 also emits "finish" for a response that never ended.
      const isLast = event === "close" || (event === "finish" && http2StreamOf(res) !== undefined)
      if (isLast && this.#state === "connected" && isOpen()) return this.#onDisconnect(event)
      return Reflect.apply(emit, res, [event, ...args])
    }
    res.destroy = (error) => {
      this.#onDestroy()
      return destroy.call(res, error)
    }
    res.on("pipe", (source: Readable) => {
      this.#isPiped = true
      this.#keepSource(source)
      this.noteBody()
    })
    this.#keepFileCallback()
  }

  /** isStandingIn says that the client has left, and that only the recorder reads the response. */
  get isStandingIn(): boolean {
    return this.#state === "left"
  }

  noteHead(): void {
    this.#hasHead = true
    this.noteBody()
  }

  /** noteBody says that the body has begun or has grown. A stream has begun as soon as it is handed over. */
  noteBody(): void {
    this.#hasBody = true
    if (this.#state !== "left" || !this.#isOpen()) return
    if (!this.#hasHead) return // the status may still change, so the handler counts as working
    this.#grace ??= new Grace(this.#recorder, () => this.close())
    this.#grace.extend()
    if (!this.#recorder.keepsBody) this.#stopStandingIn() // the rest is of no use, and an endless loop must end
  }

  noteEnd(): void {
    this.#grace?.cancel()
    if (this.#isBrokenOff && this.#isOpen()) this.#recorder.omitBody()
  }

  /** asClosed runs one of Node's own methods, which must know that the connection is gone. */
  asClosed<T>(action: () => T): T {
    this.#looksOpen = false
    try {
      return action()
    } finally {
      this.#looksOpen = this.#state === "left"
    }
  }

  /** close is called when the recorder expects nothing more. */
  close(): void {
    this.#grace?.cancel()
    this.#stopStandingIn()
  }

  /** #stopStandingIn lets the response and its sources learn that the client has left. */
  #stopStandingIn(): void {
    this.#state = "closed"
    this.#looksOpen = false
    for (const action of this.#postponed.splice(0)) process.nextTick(action)
  }

  #onDisconnect(event: string): boolean {
    if (this.#hasHandlerFailed()) {
      this.close()
      this.#recorder.lapseAfter(this.#hasHead ? 0 : undefined) // without a head, an error's response may follow
      return this.#emit(event)
    }
    this.#emitOrPostpone(event)
    if (event === "close" && this.#state === "connected") this.#standIn()
    return true
  }

  #hasHandlerFailed(): boolean {
    if (this.#isBrokenOff) return true
    if (!this.#hasHead || http2StreamOf(this.#res)) return false
    // Express destroys the socket if a handler throws in the middle of its response.
    const { readableEnded, errored } = this.#socket
    const clientLeft = readableEnded || (errored as NodeJS.ErrnoException | null)?.syscall !== undefined
    return !clientLeft
  }

  #emitOrPostpone(event: string): void {
    const res = this.#res
    const listeners = res.rawListeners(event) as Listener[]
    const waiting = this.#hasBody ? listeners.filter((listener) => !this.#earlierListeners.has(listener)) : []
    for (const listener of waiting) res.off(event, listener)
    this.#postponed.push(() => this.#emit(event))
    this.#emit(event)
    for (const listener of listeners) res.off(event, listener)
    for (const listener of waiting) res.on(event, listener)
  }

  #standIn(): void {
    const res = this.#res
    this.#state = "left"
    this.#looksOpen = true
    for (const name of ["destroyed", "closed", "writableNeedDrain"]) this.#disguise(res, name, () => false)
    this.#postponed.push(() => res.emit("drain")) // a loop may have written once more before it hears of the close
    const stream = http2StreamOf(res)
    if (stream) {
      this.#disguise(stream, "closed", () => false)
      this.#disguise(res, "headersSent", () => this.#hasHead) // a closed stream ignores writeHead
      this.#disguise(res.req, "aborted", () => !this.#hasBody) // or else Fastify makes no response of a stream's error
    } else {
      const socket = new Socket() // never connected; sendFile watches it
      socket.on("error", () => {}) // an error without a listener ends the process
      this.#disguise(res, "socket", () => socket)
      this.#postponed.push(() => socket.destroy())
    }

    this.#recorder.lapseAfter() // the handler may never respond
    void this.#recorder.ended.then(() => this.#isOpen() && this.close())
    if (!this.#hasBody) return
    this.noteBody()
    if (!this.#isPiped) this.#recorder.noteDisconnect()
    res.emit("drain") // the body may have been waiting for the client
  }

  /** #disguise gives a property another value while the response looks open. */
  #disguise(owner: object, name: string, openValue: () => unknown): void {
    const real = Object.create(Object.getPrototypeOf(owner))
    const own = Object.getOwnPropertyDescriptor(owner, name)
    if (own) Object.defineProperty(real, name, own)
    Object.defineProperty(owner, name, {
      get: () => (this.#looksOpen ? openValue() : Reflect.get(real, name, owner)),
      set: (value) => Reflect.defineProperty(real, name, { value, configurable: true }),
      configurable: true,
    })
  }

  /** #keepSource puts off the destruction of a stream that is piped to the response. NestJS and sendFile watch the socket for that. */
  #keepSource(source: Readable): void {
    const { destroy } = source
    const isWrapped = readers.has(source)
    readers.set(source, this)
    if (isWrapped || typeof destroy !== "function") return
    source.destroy = (...args) => {
      const reader = readers.get(source)!
      const isDropped = !args[0] && !source.readableEnded
      if (!isDropped || !reader.#awaitsBodyAlone()) return Reflect.apply(destroy, source, args)
      reader.#postponed.push(() => Reflect.apply(destroy, source, args))
      return source
    }
  }

  /** #keepFileCallback puts off the report of the disconnect by Express's sendFile. Its callback may respond with an error, or delete the file. */
  #keepFileCallback(): void {
    const res: ServerResponse & { sendFile?: Listener } = this.#res
    const { sendFile } = res
    if (typeof sendFile !== "function") return
    const patient = (callback: Listener) => (error?: NodeJS.ErrnoException) => {
      if (error?.code === "ECONNABORTED" && this.#awaitsBodyAlone()) this.#postponed.push(() => callback(error))
      else callback(error)
    }
    res.sendFile = (...args) => Reflect.apply(sendFile, res, args.map((arg) => (typeof arg === "function" ? patient(arg as Listener) : arg)))
  }

  /** #awaitsBodyAlone says that the connection is gone, and that the recorder still wants the body. That can precede the "close" event. */
  #awaitsBodyAlone(): boolean {
    return this.#socket.writable === false && this.#state !== "closed" && this.#isOpen()
  }

  #onDestroy(): void {
    if (this.#state === "connected") this.#isBrokenOff ||= this.#socket.writable
    if (!this.#looksOpen) return
    // The disconnect itself may have broken the body, and that must not let the handler run again.
    this.#grace?.expire()
    this.close()
  }
}
