// Faults that need real time or real sockets: a blocked event loop, silent connections, and the end of the process.
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import dns from "node:dns"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import type { IncomingMessage, ServerResponse } from "node:http"
import { createServer, type Socket } from "node:net"
import { json } from "node:stream/consumers"
import { test } from "node:test"
import { promisify } from "node:util"
import { Syllecta } from "syllecta"
import { listen, newKey } from "./fixtures.js"

const absent = '{"cached":false,"state":"absent"}'
const grant = { cached: false, token: "t", fence: 1, leaseMs: 60_000, takeover: false }

function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

test("gathered jobs that block the event loop begin on fresh leases, and are saved meanwhile", async () => {
  const leaseMs = 1000
  const leasedAt = new Map<string, number>()
  const saved = new Set<string>()
  function serve(kind: string, { key }: { key: string }): object {
    if (kind === "save") saved.add(key)
    else leasedAt.set(key, performance.now())
    return { ...grant, leaseMs }
  }
  const client = new Syllecta({
    batching: true,
    async fetch(url, { method, body }) {
      await new Promise(setImmediate)
      const { operations, ...single } = JSON.parse(String(body))
      const results = operations?.map((operation: object) => serve(...(Object.entries(operation)[0] as [string, { key: string }])))
      return Response.json(results ? { results } : serve(method === "PUT" ? "save" : url, single))
    },
  })
  const jobs: { leaseAgeMs: number; saved: number }[] = []
  const job = (key: string) => async (): Promise<void> => {
    jobs.push({ leaseAgeMs: performance.now() - leasedAt.get(key), saved: saved.size })
    await undefined
    block(60)
  }
  await Promise.all(Array.from({ length: 20 }, newKey).map((key) => client.once("s", key, job(key))))
  assert.deepEqual(jobs.filter(({ leaseAgeMs }) => leaseAgeMs >= leaseMs), [])
  assert.ok(jobs.length === 20 && jobs[19].saved >= 10, JSON.stringify(jobs))
})

for (const [name, resets] of [["one batch", 1], ["three batches", 3], ["every batch", Infinity]] as const) {
  test(`a reset of ${name} costs 200 callers few connections`, async () => {
    const sockets = new Set<Socket>()
    let [batches, most] = [0, 0]
    const url = await listen((req, res) => void json(req).then(({ operations }) => {
      if (operations && batches++ < resets) return sockets.delete(req.socket.resetAndDestroy())
      most = Math.max(most, sockets.add(req.socket).size)
      setTimeout(() => res.end(JSON.stringify(operations ? { results: operations.map(() => grant) } : grant)), 5)
    }, () => {}))
    const client = new Syllecta({ servers: [url, url, url], timeoutMs: 60_000 })
    await Promise.all(Array.from({ length: 200 }, (_, key) => client.claim("s", key)))
    assert.ok(batches > 0 && most <= 64, `${most} connections`)
  })
}

test("a silent connection condemns the idle ones", async () => {
  const sockets = new Set<Socket>()
  let forgotten = new Set<Socket>()
  let swallowed = 0
  const servers = await listen((req, res) => (forgotten.has(req.socket) ? swallowed++ : (sockets.add(req.socket), res.end(absent))))
  const client = new Syllecta({ servers })
  await Promise.all(Array.from({ length: 8 }, () => client.get("s", "k")))
  forgotten = new Set(sockets)
  await client.get("s", "k")
  assert.equal(swallowed, 1)
})

test("a silent address of a name does not hide the other", async (t) => {
  const { port } = new URL(await listen((_, res) => res.end(absent)))
  const silent = createServer((socket) => socket.unref().on("error", () => {})).unref()
  await once(silent.listen(Number(port), "127.0.0.2"), "listening")
  t.mock.method(dns, "lookup", (_: string, __: object, done: (error: null, all: object[]) => void) => done(null, ["127.0.0.2", "127.0.0.1"].map((address) => ({ address, family: 4 }))))
  assert.equal((await new Syllecta({ servers: `http://syllecta.invalid:${port}` }).get("s", "k")).state, "absent")
})

type LookupDone = (error: Error | null, all?: object[]) => void
const lookupError = (code: string) => Object.assign(new Error(code), { code })

for (const [host, laterLookup, usesLastAnswer] of [
  ["silent.invalid", () => {}, true],
  ["failing.invalid", (done: LookupDone) => done(lookupError("EAI_AGAIN")), true],
  ["deleted.invalid", (done: LookupDone) => done(lookupError("ENOTFOUND")), false],
  ["moved-slowly.invalid", (done: LookupDone) => void setTimeout(done, 700, null, [{ address: "127.0.0.2", family: 4 }]), false],
  ["moved.invalid", (done: LookupDone) => done(null, [{ address: "127.0.0.2", family: 4 }]), false],
] as const) {
  test(`a new connection to ${host} ${usesLastAnswer ? "uses" : "does not use"} the last address`, async (t) => {
    const { port } = new URL(await listen((_, res) => res.setHeader("connection", "close").end(absent)))
    const servers = `http://${host}:${port}`
    let lookup = (done: LookupDone) => done(null, [{ address: "127.0.0.1", family: 4 }])
    t.mock.method(dns, "lookup", (_: string, __: object, done: LookupDone) => lookup(done))
    await new Syllecta({ servers }).get("s", "k")

    lookup = laterLookup
    if (usesLastAnswer) assert.equal((await new Syllecta({ servers }).get("s", "k")).state, "absent")
    else await assert.rejects(new Syllecta({ servers, timeoutMs: 1000 }).get("s", "k"), { code: "unavailable" })
  })
}

test("a lost query is repeated", async (t) => {
  const { port } = new URL(await listen((_, res) => res.end(absent)))
  const lookup = t.mock.method(dns, "lookup", (_: string, __: object, done: LookupDone) => done(null, [{ address: "127.0.0.1", family: 4 }]))
  lookup.mock.mockImplementationOnce(() => {})
  assert.equal((await new Syllecta({ servers: `http://lost.invalid:${port}` }).get("s", "k")).state, "absent")
})

test("a process waits at its exit for a result, and not for a release", async () => {
  await Promise.all([["() => 7", 4], ["() => Promise.reject()", Infinity]].map(async ([work, refusals]: [string, number]) => {
    let ends = 0
    const servers = await listen((req: IncomingMessage, res: ServerResponse) => {
      if (req.method === "POST" && req.url === "/v1/record") res.end(JSON.stringify(grant))
      else if (++ends > refusals) res.end('{"ok":true}')
      else res.writeHead(507).end('{"code":"storage_full"}')
    })
    const program = `import { Syllecta } from "syllecta"; await new Syllecta({ servers: "${servers}" }).once("s", "k", ${work}).catch(() => {})`
    await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { timeout: 50_000 })
    assert.ok(refusals === Infinity ? ends > 0 : ends > refusals, `${ends} requests`)
  }))
})

test("requests name the client and its version, and fetch may cache none", async (t) => {
  const { version } = JSON.parse(readFileSync("node_modules/syllecta/package.json", "utf8"))
  assert.ok(readFileSync("../../../cmd/syllecta/version.go", "utf8").includes(`var version = "${version}"`))
  const names = new Set<string>()
  const servers = await listen((req, res) => (names.add(req.headers["user-agent"]), res.end(absent)))
  const own = t.mock.fn(fetch)
  for (const options of [{}, { fetch: own }]) await new Syllecta({ servers, ...options }).get("s", "k")
  assert.deepEqual([[...names], own.mock.calls[0].arguments[1].cache], [[`syllecta-js/${version}`], "no-store"])
})

test("the error by which Next.js leaves static rendering is passed on", async () => {
  const error = Object.assign(new Error("Dynamic server usage"), { digest: "DYNAMIC_SERVER_USAGE" })
  await assert.rejects(new Syllecta({ timeoutMs: 100, fetch: () => Promise.reject(error) }).get("s", "k"), (thrown) => thrown === error)
})
