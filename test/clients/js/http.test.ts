// Node's requests, which go through node:http. The tests change globals, so they run in turn.
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { once } from "node:events"
import { createServer } from "node:http"
import https from "node:https"
import { connect, type AddressInfo, type Socket } from "node:net"
import { pipeline } from "node:stream"
import { test } from "node:test"
import { promisify } from "node:util"
import { HttpsProxyAgent } from "https-proxy-agent"
import { Syllecta } from "syllecta"
import { listen } from "./fixtures.js"

const sockets: Socket[] = []
let viaFetch = false
const servers = await listen((req, res) => {
  sockets.push(req.socket)
  viaFetch = "sec-fetch-mode" in req.headers
  if (req.url.endsWith("cut")) res.writeHead(200, { "content-length": 100 }).write("{", () => req.socket.destroy())
  else res.end('{"cached":false,"state":"absent"}' + " ".repeat(req.url.endsWith("huge") ? 16 << 20 : 0))
})
const client = new Syllecta({ servers })
const usesFetch = () => client.get("s", "k").then(() => viaFetch)

test("a connection is kept, and replaced when the server has closed it", async () => {
  assert.deepEqual([await usesFetch(), await usesFetch()], [false, false])
  assert.equal(sockets[0], sockets[1])
  sockets[0].destroy()
  assert.equal((await client.get("s", "k")).state, "absent")
})

test("a response that is cut off or too large is none", async () => {
  for (const key of ["cut", "huge"]) await assert.rejects(new Syllecta({ servers, timeoutMs: 300 }).get("s", key), { code: "unavailable" })
})

test("a replaced fetch is used only through the option", async (t) => {
  const replaced = t.mock.method(globalThis, "fetch")
  await client.get("s", "k")
  assert.equal(replaced.mock.callCount(), 0)
  await new Syllecta({ servers, fetch: (url, init) => fetch(url, init) }).get("s", "k")
  assert.equal(replaced.mock.callCount(), 1)
})

test("with a CA file, a proxy agent in https.globalAgent is used", async (t) => {
  const { TLS_SERVER: servers, TLS_CA_FILE: caFile } = process.env
  const tunnels = new Set<string>()
  const proxy = createServer().on("connect", ({ url }, socket) => {
    tunnels.add(`https://${url}`)
    socket.write("HTTP/1.1 200 OK\r\n\r\n")
    pipeline(socket, connect(Number(new URL(servers).port), "127.0.0.1"), socket, () => {})
  })
  await once(proxy.listen(0, "127.0.0.1").unref(), "listening")
  const [client, plain] = [new Syllecta({ servers, caFile }), https.globalAgent]
  t.after(() => (https.globalAgent = plain))
  https.globalAgent = new HttpsProxyAgent(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`)
  assert.deepEqual([await client.once("proxy", 1, () => "paid"), [...tunnels]], ["paid", [servers]])
  for (const Agent of [https.Agent, class extends https.Agent {}]) {
    https.globalAgent = new Agent({ ca: [] }) // it would replace the CA file
    assert.equal((await client.get("proxy", 1)).state, "completed")
  }
})

test("NODE_EXTRA_CA_CERTS is trusted, and an idle client leaves nothing that keeps the process", async () => {
  const program = `import { Syllecta } from "syllecta"
    const client = new Syllecta({ servers: process.env.TLS_SERVER })
    const values = await Promise.all([1, 2].map((n) => client.once("exit", n, () => n)))
    setImmediate(() => setImmediate(() => console.log(JSON.stringify([values, process.getActiveResourcesInfo().filter((name) => /TCP|Timeout/.test(name))]))))`
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: process.env.TLS_CA_FILE }
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { env })
  assert.equal(stdout, "[[1,2],[]]\n")
})
