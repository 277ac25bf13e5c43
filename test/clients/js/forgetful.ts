// A leader behind a network that forgets connections.
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import type { Socket } from "node:net"
import { text } from "node:stream/consumers"
import { promisify } from "node:util"
import { listen } from "./fixtures.js"

export const grant = JSON.stringify({ cached: false, token: "t", fence: 1, leaseMs: 600_000, takeover: false })

export const followerOf = (leader: string) => listen((req, res) => res.writeHead(307, { location: leader + req.url }).end())

/** checkWaking runs waking.ts with a command. Each operation must lose one request, and repeat it before that one times out. */
export async function checkWaking([command, ...flags]: string[], followers: number, options: object = {}): Promise<void> {
  const sockets = new Set<Socket>()
  let forgotten = new Set<Socket>()
  const lost: { route: string; waitMs?: number; socket: Socket; repeatedInTime?: boolean }[] = []
  const leader = await listen(async (req, res) => {
    const { socket } = req
    const route = `${req.method} ${req.url}`
    const body = await text(req).catch(() => "")
    if (forgotten.has(socket)) {
      if (body) lost.push({ route, socket, waitMs: JSON.parse(body).waitMs })
      return
    }
    sockets.add(socket)
    const original = lost.find((request) => request.route === route)
    if (original) original.repeatedInTime ??= !original.socket.destroyed
    if (route.endsWith("key=forget")) forgotten = new Set(sockets)
    res.end(grant)
  })
  const others = await Promise.all(Array.from({ length: followers }, () => followerOf(leader)))

  await promisify(execFile)(command, [...flags, "dist/waking.js", JSON.stringify({ ...options, servers: [leader, ...others] })])

  assert.equal(lost[0].waitMs, 0, "the wait of the first claim")
  assert.deepEqual(lost.map(({ route }) => route), ["POST /v1/record", "POST /v1/record/renew", "PUT /v1/record"])
  for (const { route, repeatedInTime } of lost) assert.ok(repeatedInTime, `${route} was repeated only after its timeout`)
}
