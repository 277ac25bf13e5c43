// A function whose connections die before a claim, a renewal and a save. Its argument is the client's options, as JSON.
import { Syllecta } from "syllecta"

const client = new Syllecta(JSON.parse(process.argv[2]))

/** loseConnections fills the pool. The key "forget" tells the server of forgetful.ts to ignore those connections. */
async function loseConnections(): Promise<void> {
  await Promise.all(Array.from({ length: 20 }, () => client.get("s", "fill")))
  await client.get("s", "forget")
}

await loseConnections()
const { lock } = await client.claim("s", "k", { waitMs: 30_000 })
await loseConnections()
await lock!.renew()
await loseConnections()
await lock!.complete({ body: "paid" })
