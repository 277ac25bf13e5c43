// How the client tells a dead connection from a slow leader or a slow link.
import assert from "node:assert/strict"
import { describe, test } from "node:test"
import { setTimeout } from "node:timers/promises"
import { Syllecta } from "syllecta"
import { latch, listen, mustNotRun } from "./fixtures.js"
import { checkWaking, followerOf, grant } from "./forgetful.js"

describe("connections", { concurrency: true }, () => {
  for (const [batching, followers] of [[false, 0], [false, 2], [true, 2]] as const) {
    test(`dead ones cost one request, with batching ${batching} and ${followers} followers`, () => checkWaking([process.execPath], followers, { batching }))
  }

  test("a slow leader gets only one copy of a claim", async () => {
    const copied = latch()
    let claims = 0
    const leader = await listen(async (req, res) => {
      if (req.method === "POST") {
        claims++
        if (claims === 2) copied.open()
        await copied
        await setTimeout(1500) // long enough for a further copy
      }
      res.end(grant)
    })
    const client = new Syllecta({ servers: [leader, await followerOf(leader)], batching: false })
    await client.get("s", "k")
    await client.claim("s", "k")
    assert.equal(claims, 2)
  })

  for (const [name, options] of [["node:http", { batching: false }], ["fetch", { fetch }]] as const) {
    test(`a connection without a response is closed, and the request is repeated, through ${name}`, async () => {
      const closed = latch()
      let requests = 0
      const servers = await listen((req, res) => {
        requests++
        if (requests === 1) req.socket.on("close", () => closed.open())
        else res.end(grant)
      })
      const { lock } = await new Syllecta({ servers, ...options }).claim("s", "k")
      assert.equal(lock?.fence, 1)
      await closed
    })

    test(`a large result that keeps arriving outlasts the timeout of an attempt, through ${name}`, async () => {
      const part = "x".repeat(8 << 10)
      const parts = 28
      const servers = await listen(async (_, res) => {
        res.write('{"cached":true,"record":{"status":200,"body":"')
        for (let i = 0; i < parts; i++) {
          res.write(part)
          await setTimeout(200)
        }
        res.end('"}}')
      })
      const value = await new Syllecta({ servers, ...options }).once<string>("s", "k", mustNotRun)
      assert.equal(value.length, parts * part.length)
    })
  }
})
