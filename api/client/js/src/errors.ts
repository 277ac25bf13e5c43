/// <reference lib="es2022" preserve="true" />
/** Code names a kind of failure. Beside these, every code of the API can occur. */
export type Code =
  | "in_progress" // another caller holds the lock
  | "lock_lost" // another caller has taken over, or may do so now
  | "outcome_unknown" // the work was begun, and no result is known to be saved
  | "value_not_kept" // the work is done, but its value could not be saved
  | "reentrant" // the calling function holds this key itself
  | "fingerprint_mismatch" // the key belongs to another request
  | "unavailable" // no server responded in time
  | "upgrade_pending" // the cluster is too old to protect the work
  | "usage_limit_exceeded"
  | (string & {})

/** SyllectaError is a failure of the client, or a problem that the cluster reported. */
export class SyllectaError extends Error {
  override readonly name = "SyllectaError"
  readonly code: Code
  /** The HTTP status, if a server responded. */
  declare readonly status?: number
  /** Identifies the request in the logs of the nodes. */
  declare readonly requestId?: string
  /** How long to wait before the next call, if waiting can help. */
  declare readonly retryAfterMs?: number
  /** What the function of `once` returned, if that could not be saved. */
  declare readonly value?: unknown

  constructor(code: Code, message: string, details: Pick<SyllectaError, "status" | "requestId" | "retryAfterMs" | "value" | "cause"> = {}) {
    super(message)
    this.code = code
    Object.assign(this, details)
  }
}

/** Final is a failure that a retry cannot mend. `once` saves its message, and throws a Final at later callers, too. */
export class Final extends Error {
  override readonly name = "Final"
}

/** recognize makes instanceof accept the errors of this package's other build, since a program can both import and require it. */
function recognize(type: { prototype: object }, name: string) {
  const brand = Symbol.for(`syllecta.${name}`)
  Object.defineProperty(type.prototype, brand, { value: true })
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, error: unknown) {
      return this === type ? brand in Object(error) : Function.prototype[Symbol.hasInstance].call(this, error) // a subclass inherits this method
    },
  })
}
recognize(SyllectaError, "SyllectaError")
recognize(Final, "Final")

export function hasCode(error: unknown, ...codes: Code[]): error is SyllectaError {
  return error instanceof SyllectaError && codes.includes(error.code)
}

export function messageOf(error: unknown): string {
  try {
    return String((error as Error | undefined)?.message ?? error)
  } catch {
    return "an error without a message"
  }
}
