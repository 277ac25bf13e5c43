// What the middleware of all frameworks has in common: draft-ietf-httpapi-idempotency-key-header-09, and the records that the
// clients of all languages share. node.ts and web.ts bind it to the two kinds of requests and responses.
import { concat, fromBase64, sha256, toBase64, utf8, type Bytes } from "./bytes.js"
import { checkOptions, type ClaimOptions, type Syllecta } from "./client.js"
import { hasCode, SyllectaError } from "./errors.js"
import type { Lock } from "./lock.js"
import type { SavedResult } from "./result.js"
import { after } from "./time.js"

export const fingerprintBytes = 1 << 20
const maxBodyBytes = 256 << 10
const maxScopeBytes = 128
/** How long a lease is renewed for a response that nobody waits for. Node does not say when a handler has given up. */
const maxUnattendedMs = 600_000
const draftURL = "https://datatracker.ietf.org/doc/draft-ietf-httpapi-idempotency-key-header/"
const unsavedHeaders = new Set([
  ...["set-cookie", "date", "content-length", "idempotent-replayed", "syllecta-body"],
  ...["connection", "keep-alive", "proxy-authenticate", "proxy-connection", "te", "trailer", "transfer-encoding", "upgrade"],
])

export interface IdempotencyOptions<Req> extends Pick<ClaimOptions, "leaseMs" | "ttlSeconds" | "atMostOnce"> {
  /** Groups the keys. Keep it when you rename the route. */
  scope: string
  /** Names the authenticated customer, so that a saved response reaches nobody else. It must not be empty. */
  principal: (request: Req) => string | Promise<string>
  /** Respond with 400 to a request without a key. Otherwise the handler runs unprotected. */
  required?: boolean
  /** How long a repeated request waits for the first one's response. The default is 409 at once. */
  waitMs?: number
  /** Save 5xx responses, too. Choose it if a handler that fails may have charged. */
  keepServerErrors?: boolean
  /** Run the handler unprotected if the cluster is unavailable or a limit is used up. The default is 503. */
  failOpen?: boolean
  /** The `type` of problems: your page about idempotency keys. */
  docsUrl?: string
  /** Returns the text that is hashed in place of the request. Multipart forms need it, since each attempt has a new boundary. */
  fingerprint?: (request: Req) => string | Promise<string>
  /** Gets the cluster's failures, which the HTTP client never sees. The default logs them. */
  onError?: (error: unknown) => void
}

/** Fields are headers with lower-case names and joined values. */
export type Fields = Record<string, string>

export interface Incoming {
  method: string
  /** The raw path and query. */
  target: string
  header(name: string): string | undefined
  /** Reads the body, or at least fingerprintBytes of it, and leaves it for the handler. */
  body(): Promise<Uint8Array>
}

/** Outgoing is a response that the middleware sends in place of the handler's. */
export interface Outgoing {
  status: number
  headers: Fields
  body: Bytes
}

export const isProtected = (method: string): boolean => method === "POST" || method === "PATCH"

/** Gate decides whether a handler runs. */
export class Gate<Req> {
  readonly #syllecta: Syllecta
  readonly #options: IdempotencyOptions<Req>

  constructor(syllecta: Syllecta, options: IdempotencyOptions<Req>) {
    if (!options?.scope || utf8(options.scope).length > maxScopeBytes) throw new TypeError(`scope must have 1 to ${maxScopeBytes} bytes`)
    if (typeof options.principal !== "function") throw new TypeError("principal must be a function that names the customer of a request")
    checkOptions(options)
    this.#syllecta = syllecta
    this.#options = options
  }

  /** enter returns a response to send, or a recorder for the handler's. With neither, the handler runs unprotected. */
  async enter(request: Req, incoming: Incoming): Promise<{ response?: Outgoing; recorder?: Recorder }> {
    const { scope, required, leaseMs, waitMs, ttlSeconds, atMostOnce } = this.#options
    const header = incoming.header("idempotency-key")
    if (!isProtected(incoming.method) || (header === undefined && !required)) return {}
    if (header === undefined) return this.#problem(400, "Idempotency-Key is missing", "Send the header Idempotency-Key, with a UUID for example.")
    const key = parseKey(header)
    if (!key) return this.#problem(400, "Idempotency-Key is not valid", "The key must have 1 to 255 printable ASCII characters, bare or in quotes.")

    const principal = await this.#options.principal(request)
    if (!principal || typeof principal !== "string") {
      throw new TypeError("principal must return a string that is not empty; authenticate before the idempotency middleware")
    }
    const recordKey = `${(await sha256(utf8(principal))).slice(0, 32)}:${key}`
    const custom = this.#options.fingerprint
    const fingerprint = await (custom ? sha256(utf8(await custom(request))) : fingerprintOf(incoming))
    try {
      const claim = await this.#syllecta.claim(scope, recordKey, { leaseMs, waitMs, ttlSeconds, atMostOnce, fingerprint })
      if (claim.lock) return { recorder: new Recorder(claim.lock.keepRenewing(), this.#options, this.#report) }
      if (claim.record) return { response: replay(claim.record) }
      return this.#problem(409, "A request is outstanding for this Idempotency-Key", "The first request is still running.", claim.retryAfterMs)
    } catch (error) {
      if (error instanceof SyllectaError) return this.#refused(error)
      throw error
    }
  }

  #refused(error: SyllectaError) {
    if (error.code === "fingerprint_mismatch") {
      return this.#problem(422, "Idempotency-Key is already used", "The key belongs to another request. Use a new key for each operation.")
    }
    if (error.code === "outcome_unknown") {
      return this.#problem(409, "The outcome for this Idempotency-Key is unknown", "The first request was interrupted, and is not run again.")
    }
    this.#report(error)
    // A wrong API key must not switch the protection off.
    if (this.#options.failOpen && hasCode(error, "unavailable", "usage_limit_exceeded", "rate_limited", "storage_full")) return {}
    return this.#problem(503, "Idempotency-Key cannot be checked", "The request was not processed. Repeat it later.", error.retryAfterMs)
  }

  readonly #report = (error: unknown) => {
    try {
      if (this.#options.onError) this.#options.onError(error)
      else console.error("syllecta:", error)
    } catch (failure) {
      console.error("syllecta: onError threw", failure) // no caller is there to catch it
    }
  }

  #problem(status: number, title: string, detail: string, retryAfterMs = 1000): { response: Outgoing } {
    const headers: Fields = { "content-type": "application/problem+json" }
    if (status === 409 || status === 503) headers["retry-after"] = String(Math.max(1, Math.ceil(retryAfterMs / 1000)))
    return { response: { status, headers, body: utf8(JSON.stringify({ type: this.#options.docsUrl ?? draftURL, title, status, detail })) } }
  }
}

type FailureOptions = Pick<IdempotencyOptions<unknown>, "keepServerErrors" | "atMostOnce">

/** Recorder collects the response of a handler that holds the lock. Its promises never reject: the response is sent in any case. */
export class Recorder {
  /** Says that the response may be what the framework has made of an exception. */
  threw = false
  readonly #lock: Lock
  readonly #options: FailureOptions
  readonly #report: (error: unknown) => void
  #status = 500
  #headers: Fields = {}
  #chunks?: Uint8Array[] = []
  #size = 0
  #finished?: Promise<void>
  #cancelLapse?: () => void

  constructor(lock: Lock, options: FailureOptions, report: (error: unknown) => void) {
    this.#lock = lock
    this.#options = options
    this.#report = report
  }

  /** head notes status and headers. It leaves out what earlier middleware has set, such as a request's id: that runs again. */
  head(status: number, headers: Fields, earlier: Fields): void {
    this.#status = status
    const isOwn = (name: string) => name === "content-type" || earlier[name] !== headers[name]
    this.#headers = Object.fromEntries(Object.entries(headers).filter(([name]) => isOwn(name) && !unsavedHeaders.has(name)))
    if (headers["content-type"]?.startsWith("text/event-stream")) this.omitBody()
  }

  write(chunk: Uint8Array): void {
    this.#size += chunk.length
    if (this.#size > maxBodyBytes) this.omitBody()
    this.#chunks?.push(new Uint8Array(chunk)) // the handler may use its buffer again
  }

  omitBody(): void {
    this.#chunks = undefined
  }

  get keepsBody(): boolean {
    return this.#chunks !== undefined
  }

  /** finish saves the response, or releases the key if a retry could succeed. Without a head, the handler has failed. */
  finish(): Promise<void> {
    this.#cancelLapse?.()
    const failed = this.#status >= 500 && !this.#options.keepServerErrors
    // The handler may have had its effect, so the lock lapses as if the process had died.
    if (failed && this.threw && this.#options.atMostOnce) return (this.#finished ??= Promise.resolve(this.#lock.stopRenewing()))
    if (failed || [408, 425, 429].includes(this.#status)) return this.release()
    return (this.#finished ??= this.#save().catch(this.#report))
  }

  release(): Promise<void> {
    return (this.#finished ??= this.#lock.release().catch(this.#report))
  }

  /** lapseAfter stops the renewals, as if the process had died, unless the response is finished by then. */
  lapseAfter(ms = maxUnattendedMs): void {
    this.#cancelLapse?.()
    if (!this.#finished) this.#cancelLapse = after(ms, () => this.#lock.stopRenewing(), { background: true })
  }

  /** #save saves less and less until the cluster accepts it, so that the handler never runs again for a limit's sake. */
  async #save() {
    let refusal
    const essential = Object.entries(this.#headers).filter(([name]) => ["content-type", "content-encoding", "location"].includes(name))
    for (const headers of [this.#headers, Object.fromEntries(essential), {}]) {
      for (const { form, ...body } of this.#forms()) {
        try {
          return await this.#lock.complete({ status: this.#status, headers: { ...headers, "syllecta-body": form }, ...body })
        } catch (error) {
          if (!(error instanceof SyllectaError) || (error.status !== 400 && error.status !== 413)) throw error
          refusal = error
        }
      }
    }
    throw refusal
  }

  *#forms(): Generator<{ form: string; json?: string; body?: string }> {
    if (this.#chunks) {
      const bytes = concat(this.#chunks)
      const text = textOf(bytes)
      const json = text?.replace(/\n$/, "")
      if (json && /json/i.test(this.#headers["content-type"] ?? "") && isBareJSON(json)) yield { form: json === text ? "json" : "json+newline", json }
      const body = text ?? toBase64(bytes)
      if (utf8(JSON.stringify(body)).length <= maxBodyBytes) yield { form: text === undefined ? "base64" : "text", body }
    }
    yield { form: "omitted" }
  }
}

/** replay also reads a record that a person has completed, which names no form. */
function replay({ status, headers: saved, body, json }: SavedResult): Outgoing {
  const { "syllecta-body": form, ...all } = fieldsOf(saved)
  const headers = Object.fromEntries(Object.entries(all).filter(([name]) => !unsavedHeaders.has(name)))
  headers["idempotent-replayed"] = "true"
  if (form === "omitted" || (!form && body === null)) {
    delete headers["content-encoding"] // an empty body is not valid gzip
    return { status, headers, body: utf8("") }
  }
  if (form === "text") return { status, headers, body: utf8(body as string) }
  if (form === "base64") return { status, headers, body: fromBase64(body as string) }
  if (!form) headers["content-type"] ??= "application/json"
  return { status, headers, body: utf8(form === "json+newline" ? `${json}\n` : json) }
}

export function fieldsOf(headers: object): Fields {
  return Object.fromEntries(Object.entries(headers).map(([name, value]) => [name.toLowerCase(), [value].flat().join(", ")]))
}

/** parseKey reads an RFC 9651 string, or the bare key. */
function parseKey(header: string): string | undefined {
  const key = header.startsWith('"') ? /^"((?:[^"\\]|\\["\\])*)"$/.exec(header)?.[1]?.replace(/\\(.)/g, "$1") : header
  return key && /^[ -~]{1,255}$/.test(key) ? key : undefined
}

async function fingerprintOf({ method, target, header, body }: Incoming) {
  const [path, ...query] = target.split("?")
  const head = `${method}\n${path}\n${query.join("?")}\n${header("content-type") ?? ""}\n`
  return sha256(utf8(head), (await body()).subarray(0, fingerprintBytes))
}

function textOf(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes)
  } catch {
    return undefined
  }
}

/** isBareJSON refuses whitespace around the value, because the cluster would drop it. */
function isBareJSON(text: string): boolean {
  try {
    JSON.parse(text)
    return text === text.trim()
  } catch {
    return false
  }
}
