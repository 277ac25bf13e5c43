// The connections of Deno's fetch. It keeps idle ones for long, and with HTTP/2 it sends every retry over the same dead one.
import { after, now } from "./time.js"

const maxOrigins = 64

interface HttpClient {
  /** Closes the idle connections. Requests under way go on. */
  close(): void
}

declare const Deno: { createHttpClient(options: object): HttpClient }

/** All clients share the connections. They use Deno's default pool until it fails them. */
let pool: HttpClient | undefined
/** When each origin last began a response. */
const heardAt = new Map<string, number>()

/** fetchInDeno is fetch, but later requests get new connections if the origin has responded to nothing by the time silentAt. */
export async function fetchInDeno(url: URL, init: RequestInit, silentAt: number): Promise<Response> {
  const client = pool
  const sentAt = now()
  function condemn(): void {
    const lastHeardAt = heardAt.get(url.origin)
    // Without a response from this pool, the connection was a new one, and another would fare no better.
    const hasFallenSilent = lastHeardAt !== undefined && lastHeardAt <= sentAt
    if (hasFallenSilent && client === pool) replacePool()
  }
  const cancel = after(silentAt - sentAt, condemn, { background: true })
  try {
    const response = await fetch(url.href, { ...init, ...(client && { client }) })
    if (heardAt.size >= maxOrigins) heardAt.clear()
    heardAt.set(url.origin, now())
    return response
  } finally {
    cancel()
  }
}

function replacePool(): void {
  try {
    const condemned = pool
    pool = Deno.createHttpClient({})
    heardAt.clear()
    condemned?.close()
  } catch {
    // Deno 1 and some hosts lack the function. There, each retry uses up one dead connection.
  }
}
