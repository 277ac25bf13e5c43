// The payer that ../doc.go describes. It runs the examples of the README.
import assert from "node:assert/strict"
import { createInterface } from "node:readline"
import Stripe from "stripe"
import { SyllectaError } from "syllecta"
import { pay as reconcile } from "./copied/readme-reconciliation.js"
import { pay as keys } from "./copied/readme-syllecta.js"
import { respond } from "./copied/readme-workers.js"
import { CardDeclined } from "./shop.js"

type Example = (order: { id: string; amount: number }, card: string) => Promise<string>

const atMostOnce: Example = async (order, card) => {
  const awaited: Promise<unknown>[] = []
  const response = await respond(order, card, { waitUntil: (work) => awaited.push(work) })
  assert.equal((await Promise.all(awaited)).length, 1)
  return response.json()
}

const examples: Record<string, Example> = { keys, reconcile, atMostOnce }

function resultOf(error: unknown): string {
  if (error instanceof SyllectaError) return error.code
  return error instanceof CardDeclined || error instanceof Stripe.errors.StripeCardError ? "declined" : "failed"
}

for await (const line of createInterface(process.stdin)) {
  const { example, order, card } = JSON.parse(line)
  examples[example]({ id: order, amount: 4200 }, card).then(
    (detail) => console.log(JSON.stringify({ order, result: "paid", detail })),
    (error) => console.log(JSON.stringify({ order, result: resultOf(error), detail: String(error) })),
  )
}
process.exit()
