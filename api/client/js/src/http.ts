// One request and its response: through node:http where that does the same as fetch, which takes several times the CPU.
import type { Agent } from "node:http"
import { byteLength, readAtLeast } from "./bytes.js"
import type { Halt } from "./halt.js"
import { fetchIsNative, fetchIsPlain, hasNodeModules, requestIsPlain } from "./plain.js"

const maxResponseBytes = 16 << 20
/** How long an unused connection is kept, as by fetch. Servers and proxies keep theirs for longer. */
const idleMs = 4000

export type Fetch = (url: string, init: RequestInit) => Promise<Response>

export interface HTTPRequest {
  method: string
  headers?: Record<string, string>
  body?: string
}

export interface HTTPResponse {
  /** Is 0 for a redirect that a browser hides. */
  status: number
  location?: string | null
  retryAfter?: string | null
  text: string
}

/** Send follows no redirect. It aborts halt if the response is too large. */
export type Send = (url: URL, request: HTTPRequest, halt: Halt) => Promise<HTTPResponse>

export interface Sender {
  send: Send
  /** Reports whether code of the program may see the requests, and may read its caller's asynchronous context meanwhile. */
  hooked(): boolean
}

/** sender chooses for each request, because a program can replace fetch or its dispatcher at any time. */
export function sender(own: Fetch | undefined, caFile: string | undefined): Sender {
  if (own) return { send: (url, request, halt) => throughFetch(own, url, request, halt), hooked: () => true }
  const ca = caFile ? readAuthority(caFile) : undefined
  return {
    send(url, request, halt) {
      // fetch has no option for an authority.
      const direct = (ca && url.protocol === "https:") || (hasNodeModules() && fetchIsPlain())
      return direct ? throughNode(ca, url, request, halt) : throughFetch(fetch, url, request, halt)
    },
    hooked: () => !(fetchIsPlain() ? !hasNodeModules() || requestIsPlain() : fetchIsNative()),
  }
}

function readAuthority(file: string): string {
  if (!globalThis.process?.getBuiltinModule) throw new TypeError("SYLLECTA_CA_FILE needs Node 20.16 or newer, Bun or Deno")
  const ca = process.getBuiltinModule("node:fs").readFileSync(file, "utf8")
  if (!ca.includes("BEGIN CERTIFICATE")) throw new TypeError(`${file} has no certificate in PEM format`)
  return ca
}

const tooLarge = (): Error => new Error(`more than ${maxResponseBytes} bytes`)

async function throughFetch(fetch: Fetch, url: URL, request: HTTPRequest, halt: Halt): Promise<HTTPResponse> {
  const { status, headers, body } = await fetch(url.href, { ...request, redirect: "manual", signal: halt.signal })
  const reader = body?.getReader()
  const bytes = await readAtLeast(maxResponseBytes + 1, async () => reader?.read() ?? {})
  if (bytes.length > maxResponseBytes) halt.abort(tooLarge())
  halt.throwIfAborted()
  return { status, location: headers.get("location"), retryAfter: headers.get("retry-after"), text: new TextDecoder().decode(bytes) }
}

/** All clients share the connections, by protocol. An unused one lets the process end. */
const agents: Record<string, Agent> = {}

function throughNode(ca: string | undefined, url: URL, { method, headers, body }: HTTPRequest, halt: Halt): Promise<HTTPResponse> {
  return new Promise((resolve, reject) => {
    halt.throwIfAborted()
    // An import of these modules would break bundles for Workers and browsers.
    const http = url.protocol === "https:" ? process.getBuiltinModule("node:https") : process.getBuiltinModule("node:http")
    const agent = (agents[url.protocol] ??= new http.Agent({ keepAlive: true, timeout: idleMs }))
    const request = http.request(url, { agent, ca, method, headers }, (response) => {
      const chunks: Buffer[] = []
      let size = 0
      response.on("error", reject)
      response.on("data", (chunk: Buffer) => ((size += chunk.length) > maxResponseBytes ? halt.abort(tooLarge()) : chunks.push(chunk)))
      response.on("end", () => {
        const { location, "retry-after": retryAfter } = response.headers
        resolve({ status: response.statusCode!, location, retryAfter, text: Buffer.concat(chunks).toString() })
      })
    })
    halt.addEventListener("abort", () => {
      reject(halt.reason)
      request.destroy()
    })
    request.on("error", reject)
    request.setHeader("user-agent", "node") // as fetch does; some firewalls refuse a request without one
    if (body !== undefined) request.setHeader("content-length", byteLength(body)) // a DELETE gets none by itself
    request.end(body)
  })
}
