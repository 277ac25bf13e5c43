// The payer that ../doc.go describes. It runs the recipes of docs/PAYMENTS.md, and the README's example for Workers.
import assert from "node:assert/strict"
import { json } from "node:stream/consumers"
import { SyllectaError } from "syllecta"
import { pay as reconcile } from "./copied/payments-asking.js"
import { CardRefused, finish, pay as keys, Unfinished } from "./copied/payments-with.js"
import { respond } from "./copied/readme-workers.js"
import { listen } from "./fixtures.js"
import { CardDeclined } from "./shop.js"

type Order = { id: string; customer: string; amount: number }
type Click = { example: string; order: string; customer: string; amount: number; card: string }

async function atMostOnce(order: Order, card: string): Promise<string> {
  const awaited: Promise<unknown>[] = []
  const response = await respond(order, card, { waitUntil: (work) => awaited.push(work) })
  assert.equal((await Promise.all(awaited)).length, 1)
  return response.json()
}

const examples: Record<string, typeof keys> = { keys, reconcile, atMostOnce }

function resultOf(error: unknown): string {
  if (error instanceof SyllectaError) return error.code
  if (error instanceof Unfinished || String(error).includes("the payment has the status")) return "unfinished"
  return error instanceof CardDeclined || error instanceof CardRefused ? "refused" : "failed"
}

async function run({ example, order: id, customer, amount, card }: Click) {
  const order = { id, customer, amount }
  try {
    const detail = card ? await examples[example](order, card) : await finish(order)
    return { result: detail ? "paid" : "unpaid", detail }
  } catch (error) {
    return { result: resultOf(error), detail: String(error) }
  }
}

const url = await listen(async (request, response) => {
  const click = (await json(request)) as Click
  response.end(JSON.stringify(await run(click)))
})
console.log(url)
process.stdin.on("end", () => process.exit()).resume()
