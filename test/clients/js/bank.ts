// The payment provider that the examples of the README leave to the reader: Stripe's SDK, at the mock in STRIPE_URL.
import Stripe from "stripe"
import { CardDeclined, RateLimited } from "./shop.js"

const { hostname: host, port } = new URL(process.env.STRIPE_URL!)

export const stripe = new Stripe("sk_test_mock", { host, port, protocol: "http" })

/** bank uses Stripe as a bank without keys, so its SDK must not retry. */
export const bank = {
  searchLagMs: 15_000,

  async charge(order: { id: string }, card: string): Promise<string> {
    const parameters = { amount: 4200, currency: "eur", payment_method: card, confirm: true, metadata: { order: order.id } }
    try {
      return (await stripe.paymentIntents.create(parameters, { maxNetworkRetries: 0 })).id
    } catch (error) {
      if (error instanceof Stripe.errors.StripeCardError) throw new CardDeclined(error.message)
      if (error instanceof Stripe.errors.StripeRateLimitError) throw new RateLimited(error.message)
      throw error
    }
  },

  async findCharge(orderId: string): Promise<string | undefined> {
    const { data } = await stripe.paymentIntents.search({ query: `metadata['order']:'${orderId}' AND status:'succeeded'` })
    return data[0]?.id
  },
}
