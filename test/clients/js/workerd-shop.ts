// What replaces shop.ts and bank.ts in workerd. Each effect is a request to workerd.test.ts, which decides when it ends.
import { env } from "cloudflare:workers"
import { Syllecta } from "syllecta"

type Order = { id: string }

async function callBackend(effect: string, id: string) {
  const response = await fetch(`${env.backend}/${effect}/${id}`, { method: "POST" })
  return response.json()
}

export const syllecta = new Syllecta({ servers: env.servers, apiKey: env.apiKey })
export const bank = { charge: (order: Order) => callBackend("charge", order.id) }
export const carrier = { book: (order: Order) => callBackend("book", order.id) }
export const markPaid = (id: string) => callBackend("markPaid", id)
export const userOf = () => "alice"
export class CardDeclined extends Error {}
export class RateLimited extends Error {}
