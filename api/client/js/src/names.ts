// The addresses of host names. With a silent name server, a lookup takes longer than an attempt. So attempts share their lookups,
// and use the last answer while the name servers are slow or fail. Working name servers are asked for every connection.
import type { LookupAddress, LookupOptions } from "node:dns"
import { after, now } from "./time.js"

/** How long a lookup may take before the last answer is used. */
const patienceMs = 500
const maxNames = 256

interface Lookup {
  began: number
  addresses: Promise<LookupAddress[]>
}

interface Name {
  lastAnswer?: LookupAddress[]
  /** There is at most one, because Node runs only two lookups at a time for the whole process. */
  running?: Lookup
}

const names = new Map<string, Name>()

/** addressesOf returns at least one address. The caller must not modify the array. */
export async function addressesOf(host: string, options: LookupOptions): Promise<LookupAddress[]> {
  const name = nameOf(host)
  name.running ??= { began: now(), addresses: refresh(name, host, options) }
  const { lastAnswer, running } = name
  if (!lastAnswer) return running.addresses

  let cancel = (): void => {}
  const overdue = new Promise<LookupAddress[]>((resolve) => {
    cancel = after(running.began + patienceMs - now(), () => resolve(lastAnswer))
  })
  try {
    return await Promise.race([running.addresses, overdue])
  } finally {
    cancel()
  }
}

function nameOf(host: string): Name {
  const known = names.get(host)
  if (known) return known
  if (names.size >= maxNames) names.clear()
  const name: Name = {}
  names.set(host, name)
  return name
}

/** refresh asks the name servers. "No such host" is an answer, too, but any other failure keeps the last answer. */
async function refresh(name: Name, host: string, options: LookupOptions): Promise<LookupAddress[]> {
  try {
    name.lastAnswer = await lookUp(host, options)
  } catch (error) {
    if ((error as { code?: string }).code === "ENOTFOUND") name.lastAnswer = undefined
    if (!name.lastAnswer) throw error
  } finally {
    name.running = undefined
  }
  return name.lastAnswer
}

/** lookUp calls the same function as node:net does, which a program may have replaced. */
function lookUp(host: string, options: LookupOptions): Promise<LookupAddress[]> {
  return new Promise((resolve, reject) => {
    process.getBuiltinModule("node:dns").lookup(host, { ...options, all: true }, (error, addresses) => {
      if (error) reject(error)
      else if (addresses.length === 0) reject(new Error(`${host} has no address`))
      else resolve(addresses)
    })
  })
}
