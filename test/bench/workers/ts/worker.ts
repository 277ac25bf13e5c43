// Runs jobs through Redis if REDIS_URL is set, and else through Syllecta. worker_process.go describes its input and output.
import { readFileSync } from "node:fs"
import { createInterface } from "node:readline"
import { Redis } from "ioredis"
import { Syllecta } from "syllecta"

type Order = Record<string, unknown>
/** Job claims a key, and saves what work returns. */
type Job = (key: string, work: () => Order) => Promise<unknown>
interface Run {
  run: string
  callers: number
  ms: number
}

const keyBytes = 40
const token = "0123456789abcdef0123456789abcdef"
const leaseMs = 60_000
const ttlSeconds = 86_400

function throughSyllecta(): Job {
  const syllecta = new Syllecta()
  return (key, work) => syllecta.once("bench", key, work)
}

function throughRedis(url: string): Job {
  const redis = new Redis(url)
  return async (key, work) => {
    if (await redis.set(key, token, "PX", leaseMs, "NX")) await redis.set(key, JSON.stringify(work()), "EX", ttlSeconds)
  }
}

/** closedLoop returns the latency of each job, in milliseconds. */
async function closedLoop(job: Job, orders: Order[], { run, callers, ms }: Run): Promise<number[]> {
  const latencies: number[] = []
  const closes = performance.now() + ms
  let next = 0
  async function caller(): Promise<void> {
    for (let began = performance.now(); began < closes; ) {
      const n = next++
      const id = run + String(n).padStart(keyBytes - run.length, "0")
      let granted = false
      await job(id, () => {
        granted = true
        return { ...orders[n % orders.length], id }
      })
      if (!granted) throw new Error("the claim of a new key was not granted")
      const ended = performance.now()
      latencies.push(ended - began)
      began = ended
    }
  }
  await Promise.all(Array.from({ length: callers }, caller))
  return latencies
}

const orders: Order[] = JSON.parse(readFileSync(process.argv[2], "utf8"))
const job = process.env.REDIS_URL ? throughRedis(process.env.REDIS_URL) : throughSyllecta()
let latencies: number[] = []
for await (const line of createInterface({ input: process.stdin })) {
  const request: Partial<Run> = JSON.parse(line)
  if (request.run) {
    latencies = await closedLoop(job, orders, { run: request.run, callers: request.callers ?? 1, ms: request.ms ?? 0 })
    console.log(JSON.stringify(latencies.length))
  } else {
    console.log(JSON.stringify(latencies.map((ms) => Math.round(ms * 1e6))))
  }
}
