import { once } from "node:events"
import { createServer, type RequestListener } from "node:http"
import type { AddressInfo } from "node:net"
import { setTimeout } from "node:timers/promises"
import { syllecta } from "./shop.js"

const patienceMs = 90_000

export const newKey = () => crypto.randomUUID()

export function mustNotRun(): never {
  throw new Error("the function ran again")
}

/** latch is a promise that the test resolves. */
export function latch() {
  let open!: () => void
  return Object.assign(new Promise<void>((resolve) => (open = resolve)), { open })
}

export async function until(condition: () => unknown) {
  for (const deadline = performance.now() + patienceMs; !(await condition()); await setTimeout(25)) {
    if (performance.now() > deadline) throw new Error(`waited in vain for ${condition}`)
  }
}

export const untilState = (scope: string, key: string, state: string) => until(async () => (await syllecta.get(scope, key)).state === state)

/** listen serves on a free port, and lets the process end. */
export async function listen(listener: RequestListener) {
  const server = createServer({ keepAliveTimeout: patienceMs }, listener).on("connection", (socket) => socket.unref())
  await once(server.listen(0, "127.0.0.1").unref(), "listening")
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

export function post(url: string, key: string, init: RequestInit = {}) {
  return fetch(url, { method: "POST", headers: { "idempotency-key": key, "content-type": "application/json" }, body: '{"amount":1}', ...init })
}
