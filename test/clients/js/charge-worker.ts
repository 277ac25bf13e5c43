// Runs the BullMQ example with reconcile of docs/idempotency/queue-workers.md, as ../queue_charges_test.go describes.
import { setTimeout as sleep } from "node:timers/promises"
import { charges, startWorker } from "./copied/queue-charge.js"
import { CardDeclined } from "./shop.js"

const [role, ...orders] = process.argv.slice(2)

async function callBilling<T>(action: string, orderId: string, paymentId = ""): Promise<T> {
  const url = `${process.env.BILLING_URL}/${action}/${orderId}?pid=${process.pid}&payment=${paymentId}`
  const response = await fetch(url, { method: "POST" })
  if (response.status === 402) throw new CardDeclined()
  if (!response.ok) throw new Error(`${action} returned ${response.status}`)
  return (await response.json()) as T
}

function work(): void {
  const worker = startWorker({
    isPaid: (orderId) => callBilling("is-paid", orderId),
    markPaid: (orderId, paymentId) => callBilling("mark-paid", orderId, paymentId),
    charge: (orderId) => callBilling("charge", orderId),
    findPayments: (orderId) => callBilling("find-payments", orderId),
  })
  worker.concurrency = orders.length
}

async function enqueue(): Promise<void> {
  const jobs = await Promise.all(orders.map((id) => charges.add("charge", { id })))
  for (const job of jobs) {
    while (!["completed", "failed"].includes(await job.getState())) await sleep(500)
    // A job that completes on a retry still has the reason of its last failure.
    const { failedReason } = await charges.getJob(job.id)
    console.log((await job.isCompleted()) ? "completed" : `failed: ${failedReason}`)
  }
  await charges.close()
}

await (role === "work" ? work() : enqueue())
