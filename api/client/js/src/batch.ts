// Attempts that share a request. Each still belongs to its own call, which keeps its deadline and decides about retries.
import { byteLength } from "./bytes.js"
import type { Attempt, Call, Exchange, Success } from "./call.js"
import { hasCode, SyllectaError } from "./errors.js"
import { Halt } from "./halt.js"
import { inWorker } from "./plain.js"
import { isSuccess, isTemporary, leaderSilent, problemOf, type Problem } from "./problem.js"
import { Queue, type Operation, type Outcome } from "./queue.js"
import { rawResults } from "./result.js"
import { now, timeOut } from "./time.js"
import type { Turns } from "./turns.js"

/** A larger operation travels alone, so that it holds back no renewal. */
const maxOperationBytes = 16 << 10
/** How long operations travel alone after a server has not known the route. */
const pauseMs = 60_000
/** How many operations of a failed batch travel alone at a time. Each takes a connection. */
const maxAloneAtOnce = 8

/** Passenger is an attempt that waits for a batch, or travels in one. */
interface Passenger extends Operation {
  readonly call: Call
  readonly attempt: Attempt
  /** Is set when its batch is sent. */
  onLeave: (() => void) | undefined
  resolve(success: Success | Promise<Success>): void
  reject(error: unknown): void
}

/** Batcher gives each attempt the outcome that it would have alone. */
export class Batcher {
  readonly #request: (exchange: Exchange) => Promise<Success & { url: URL }>
  readonly #allowed: () => boolean
  readonly #turns: Turns
  /** By the index of the server. */
  readonly #queues: Queue<Passenger>[] = []
  #pausedUntil = -Infinity

  constructor(request: (exchange: Exchange) => Promise<Success & { url: URL }>, allowed: () => boolean, turns: Turns) {
    this.#request = request
    this.#allowed = allowed
    this.#turns = turns
  }

  get active(): boolean {
    return !inWorker && now() >= this.#pausedUntil && this.#allowed()
  }

  /** send makes an attempt. Later ones join batches too, or a slow cluster would get a request for each operation on top. */
  send(call: Call, attempt: Attempt, timeoutMs: number): Promise<Success> {
    return new Promise((resolve, reject) => {
      const body = call.body?.(attempt.waitMs)
      const kind = call.kind && !attempt.waitMs && this.active ? call.kind : undefined
      const bytes = kind && body ? byteLength(body) : Infinity
      if (!kind || !body || bytes > maxOperationBytes) return resolve(this.#alone(call, attempt, body))

      let waits = true
      const leaving = <T>(settle: (outcome: T) => void) => (outcome: T): void => {
        if (!waits) return
        waits = false
        cancel()
        passenger.onLeave?.()
        settle(outcome)
      }
      const wanted = (): boolean => {
        if (attempt.first && !passenger.onLeave && call.unsentSignal?.aborted) passenger.reject(call.unsentSignal.reason)
        return waits
      }
      const passenger: Passenger = { kind, body, bytes, call, attempt, wanted, onLeave: undefined, resolve: leaving(resolve), reject: leaving(reject) }
      const cancel = timeOut(timeoutMs, () => {
        const code = passenger.onLeave ? "no_response" : "no_connection"
        passenger.reject(new SyllectaError(code, `no response from ${new URL(attempt.origin).host}: timed out`))
      })
      attempt.signal.addEventListener("abort", () => passenger.reject(attempt.signal.reason))
      const queue = (this.#queues[attempt.at] ??= new Queue((passengers) => this.#carry(passengers), this.#turns))
      queue.add(passenger)
    })
  }

  #alone({ method, path }: Call, attempt: Attempt, body?: string): Promise<Success> {
    return this.#request({ method, path, body, course: attempt, attempts: [attempt], succeeded: isSuccess })
  }

  async #carryAlone({ kind, call, attempt, body, wanted, resolve }: Passenger): Promise<Outcome> {
    if (!wanted()) return "read"
    const response = this.#alone(call, attempt, body)
    resolve(response)
    return response.then(({ value }) => (wrote(kind, value) ? "wrote" : "read"), () => "failed") // the call gets the error
  }

  async #carry(passengers: Passenger[]): Promise<Outcome> {
    if (passengers.length === 1) return this.#carryAlone(passengers[0]!)
    try {
      const { value, text, url } = await this.#request(exchangeOf(passengers))
      const { results } = value as { results: Problem[] }
      const texts = results.some((result) => "record" in result) ? rawResults(text) : []
      passengers.forEach((passenger, i) => {
        const result = results[i]!
        if (!result.code) passenger.resolve({ value: result, text: texts[i] ?? "" })
        else if (result.status === 413 && passenger.kind === "claim") void this.#carryAlone(passenger) // the response had no room for its record
        else passenger.reject(problemOf(url, { status: result.status ?? 500 }, result))
      })
      if (results.some(({ code }) => code)) return "failed"
      return passengers.some(({ kind }, i) => wrote(kind, results[i])) ? "wrote" : "read"
    } catch (error) {
      if (error instanceof SyllectaError && !isTemporary(error)) this.#refused(passengers, error)
      else void this.#failed(passengers, error)
      return "failed"
    }
  }

  /** #failed lets the calls retry in batches. After a second failure the batch itself may be the cause, so they first try alone. */
  async #failed(passengers: Passenger[], error: unknown): Promise<void> {
    const suspect = hasCode(error, "no_response", "bad_response", "internal") && !error.retryAfterMs
    const rest: Passenger[] = []
    for (const passenger of passengers) {
      if (suspect && passenger.call.batchFailed) rest.push(passenger)
      else passenger.reject(error)
      passenger.call.batchFailed ||= suspect
    }
    const carryInTurn = async (): Promise<void> => {
      for (let next; (next = rest.shift()); ) {
        if (!next.wanted()) continue
        next.call.onDoubt?.()
        const response = this.#alone(next.call, next.attempt, next.body)
        next.resolve(response)
        if (await response.then(() => false, (error) => error instanceof SyllectaError && isTemporary(error))) return
      }
    }
    await Promise.all(Array.from({ length: maxAloneAtOnce }, carryInTurn))
    for (const { reject } of rest) reject(error) // single requests fail, too
  }

  #refused(passengers: Passenger[], { code, status = 0 }: SyllectaError): void {
    // A proxy or a mock that knows only the single routes can respond with anything.
    if (status === 404 || status === 405 || code === "bad_response") this.#pausedUntil = now() + pauseMs
    for (const passenger of passengers) {
      if (status < 400) passenger.call.onDoubt?.()
      void this.#carryAlone(passenger)
    }
  }
}

const wrote = (kind: Operation["kind"], result: unknown): boolean => kind !== "claim" || Boolean((result as { locked?: boolean }).locked)

/** exchangeOf makes the request for a batch. It is aborted when the last passenger has left. */
function exchangeOf(passengers: Passenger[]): Exchange {
  const signal = new Halt()
  let aboard = passengers.length
  const onLeave = (): void => {
    if (--aboard === 0) signal.abort()
  }
  for (const passenger of passengers) passenger.onLeave = onLeave
  const follows = (origin: string): boolean => {
    for (const { attempt, reject } of passengers) if (!attempt.follows(origin)) reject(leaderSilent(origin))
    return aboard > 0
  }
  return {
    method: "POST",
    path: "/v1/batch",
    body: `{"operations":[${passengers.map(({ kind, body }) => `{"${kind}":${body}}`).join(",")}]}`,
    largestPart: Math.max(...passengers.map(({ body }) => body.length)),
    course: { at: passengers[0]!.attempt.at, waitMs: 0, graceMs: 0, deadline: Infinity, signal, follows },
    attempts: passengers.map(({ attempt }) => attempt),
    succeeded: ({ results }: { results?: unknown }) =>
      Array.isArray(results) && results.length === passengers.length && results.every((result) => result?.code || isSuccess(Object(result))),
  }
}
