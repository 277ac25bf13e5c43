// Deno has no batches, and its fetch has a pool of its own.
import { resolve } from "node:path"
import { test } from "node:test"
import { checkWaking } from "./forgetful.js"

const deno = [resolve("runtimes/node_modules/.bin/deno"), "run", "--allow-net", "--allow-env", "--allow-read", "--no-lock"]
process.env.DENO_NO_UPDATE_CHECK = "1"

for (const followers of [0, 2]) {
  test(`dead connections cost one request on Deno, with ${followers} followers`, () => checkWaking(deno, followers))
}
