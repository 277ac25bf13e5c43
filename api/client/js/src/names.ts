// The addresses of host names. With a silent name server, a lookup takes longer than an attempt. So attempts share their lookups,
// and use the last answer while the name servers are slow or fail. Working name servers are asked for every connection.
import type { LookupAddress, LookupOptions } from "node:dns"
import { after, now } from "./time.js"

/** How long a lookup may take before the last answer is used. A connection to an outdated address could stay in use for long. */
const patienceMs = 3000
/** The same, if the previous lookup has taken longer than patienceMs. */
const shortPatienceMs = 500
/** The age of a lookup at which a second one begins. The resolver would repeat a lost query only after five seconds. */
const askAgainMs = 1000
const maxNames = 256

/** Wait lasts until the first of its lookups ends. It has at most two, because Node runs only two at a time for the whole process. */
interface Wait {
  began: number
  lookups: Promise<LookupAddress[]>[]
}

interface Name {
  lastAnswer?: LookupAddress[]
  wasSlow?: boolean
  wait?: Wait
}

const names = new Map<string, Name>()

/** addressesOf returns at least one address. The caller must not modify the array. */
export async function addressesOf(host: string, options: LookupOptions): Promise<LookupAddress[]> {
  const name = nameOf(host)
  name.wait ??= { began: now(), lookups: [] }
  const { lastAnswer, wait } = name
  const wanted = now() < wait.began + askAgainMs ? 1 : 2
  if (wait.lookups.length < wanted) wait.lookups.push(settle(name, wait, lookUp(host, options)))
  if (!lastAnswer) return Promise.race(wait.lookups)

  const overdueAt = wait.began + (name.wasSlow ? shortPatienceMs : patienceMs)
  let cancel = (): void => {}
  const overdue = new Promise<LookupAddress[]>((resolve) => {
    cancel = after(overdueAt - now(), () => resolve(lastAnswer))
  })
  try {
    return await Promise.race([...wait.lookups, overdue])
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

/** settle ends a wait with the outcome of a lookup. "No such host" is an answer, too, but any other failure keeps the last answer. */
async function settle(name: Name, wait: Wait, lookup: Promise<LookupAddress[]>): Promise<LookupAddress[]> {
  let answer: LookupAddress[] | undefined
  try {
    answer = await lookup
  } catch (error) {
    if ((error as { code?: string }).code !== "ENOTFOUND") answer = name.lastAnswer
    if (!answer) throw error
  } finally {
    if (name.wait === wait) {
      name.lastAnswer = answer
      name.wasSlow = now() > wait.began + patienceMs
      name.wait = undefined
    }
  }
  return answer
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
