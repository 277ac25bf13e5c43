// Storage for @node-idempotency/core: new Idempotency(storage(syllecta, "invoices"))
// Nothing renews the lease, so a handler has to end within 60 s. All your customers share its keys.
import type { Lock, Syllecta } from "syllecta"

const notKept = { additional: { statusCode: 410 }, body: { error: "the work is done, but its value was not kept", code: "value_not_kept" } }

export function storage(syllecta: Syllecta, scope: string) {
  // Only a holder can repeat its request to save, as it must when the leader changes.
  const locks = new Map<string, Lock>()
  return {
    async setIfNotExists(key: string) {
      const { lock } = await syllecta.claim(scope, key)
      if (lock) locks.set(key, lock)
      lock?.signal.addEventListener("abort", () => locks.delete(key))
      return lock !== undefined
    },
    async set(key: string, json: string, { ttl }: { ttl?: number }) {
      const [lock, ttlSeconds] = [locks.get(key), ttl && Math.ceil(ttl / 1000)]
      locks.delete(key)
      const save = (json: string) => (lock ? lock.complete({ json, ttlSeconds }) : syllecta.save(scope, key, { json, ttlSeconds }))
      await save(json).catch((error) => {
        if (error.status !== 400 && error.status !== 413) throw error
        return save(JSON.stringify({ ...JSON.parse(json), response: notKept }))
      })
    },
    // Given no value, the library would run the handler without the lock.
    get: async (key: string) => (await syllecta.get(scope, key)).record?.json ?? '{"status":"IN_PROGRESS"}',
  }
}
