// Storage for express-idempotency, on Express 5: app.use(idempotency({ dataAdapter: dataAdapter(syllecta, "invoices") }))
// Nothing renews the lease, so a handler has to end within 60 s. All your customers share its keys.
import type { IdempotencyResource, IIdempotencyDataAdapter } from "express-idempotency"
import type { Lock, Syllecta } from "syllecta"

const locks = new WeakMap<object, Lock>()
const notKept = { statusCode: 410, headers: {}, body: { error: "the work is done, but its value was not kept", code: "value_not_kept" } }

export const dataAdapter = (syllecta: Syllecta, scope: string): IIdempotencyDataAdapter => ({
  findByIdempotencyKey: async (key) => ((await syllecta.get(scope, key)).record?.body as IdempotencyResource) ?? null,
  async create({ idempotencyKey, request }) {
    const { lock } = await syllecta.claim(scope, idempotencyKey)
    if (!lock) throw Object.assign(new Error("the request is in progress"), { status: 409 })
    locks.set(request, lock)
  },
  // It never throws, because the library would free the key. The request's headers have its credentials, so they are left out.
  async update({ idempotencyKey, request, response }) {
    const save = (response: unknown, body: unknown) =>
      locks.get(request)!.complete({ body: { idempotencyKey, request: { ...request, headers: {}, body }, response } })
    await save(response, request.body).catch(() => save(notKept, request.body)).catch(() => save(notKept, null)).catch(console.error)
  },
  delete: async (key) => void (await syllecta.delete(scope, key, { ifState: "locked" })),
})
