// How the value or the final error of a function is saved. The work is done by then, so no fault of either may leave the record open.
import { utf8 } from "./bytes.js"
import { messageOf, SyllectaError, type Final } from "./errors.js"
import { notKept, toJSON, type Result } from "./result.js"

const maxReasonBytes = 200
const maxCutMessageBytes = 1000
const maxLosses = 5
/** No cluster accepts more. It may close the connection instead of responding, which looks like a failure of the network. */
const maxJSONLength = 1 << 20

type Complete = (result: Result) => Promise<void>

/** saveValue completes a record, and returns the saved result. It returns undefined if the record only says that the work is done. */
export async function saveValue(scope: string, encode: () => unknown, complete: Complete): Promise<Result | undefined> {
  const losses: string[] = []
  let result: Result | undefined
  let reason: unknown
  try {
    const json = toJSON(await encode(), noting(losses))
    result = json === undefined ? { status: 204 } : { status: 200, json }
  } catch (error) {
    reason = error
  }
  if (result && !(reason = await refusalOf(complete, result))) {
    if (losses.length) warn(scope, `JSON has lost ${losses.join(", ")}; return plain data, or pass encode and decode`)
    return result
  }
  const error = `${notKept.error}: ${cut(messageOf(reason).split("\n")[0]!, maxReasonBytes)}`
  await saveFirstAccepted(complete, notKept.status, [{ error, code: notKept.code }])
  warn(scope, `${error}; later callers get the error ${notKept.code}`)
  return undefined
}

export function saveFinal(final: Final, complete: Complete): Promise<void> {
  const error = messageOf(final)
  return saveFirstAccepted(complete, 500, [{ error }, { error: cut(error, maxCutMessageBytes) }])
}

async function saveFirstAccepted(complete: Complete, status: number, bodies: object[]): Promise<void> {
  for (const body of bodies) if (!(await refusalOf(complete, { status, json: toJSON(body) }))) return
  await complete({ status })
}

/** refusalOf saves a result, or returns why the cluster will never accept it. */
async function refusalOf(complete: Complete, result: Result): Promise<Error | undefined> {
  if (result.json && result.json.length > maxJSONLength) return new RangeError(`its JSON has more than ${maxJSONLength} bytes`)
  try {
    await complete(result)
    return undefined
  } catch (error) {
    if (error instanceof SyllectaError && (error.status === 400 || error.status === 413)) return error
    throw error
  }
}

/** noting returns a replacer for JSON.stringify that changes nothing, and lists what JSON drops in silence. */
function noting(losses: string[]) {
  const paths = new Map<unknown, string>()
  return function (this: unknown, field: string, value: unknown): unknown {
    if (typeof value === "string" || typeof value === "boolean" || Number.isFinite(value)) return value
    const path = paths.has(this) ? `${paths.get(this)}.${field}` : "value"
    if (typeof value === "object") paths.set(value, path)
    const loss = losses.length < maxLosses && lossOf(value)
    if (loss) losses.push(`the ${loss} at ${JSON.stringify(cut(path, maxReasonBytes))}`)
    return value
  }
}

function lossOf(value: unknown): string | undefined {
  if (typeof value === "number") return Number.isFinite(value) ? undefined : String(value)
  if (typeof value === "function" || typeof value === "symbol") return typeof value
  if (typeof value !== "object" || value === null) return undefined
  if (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype) return undefined
  const tag = Object.prototype.toString.call(value).slice("[object ".length, -1)
  if (["Number", "String", "Boolean"].includes(tag)) return undefined
  const prototype = Object.getPrototypeOf(value)
  if (!prototype || !Object.getPrototypeOf(prototype)) return undefined // a plain object, of any realm
  const hidesContent = ["Map", "Set", "Error", "Response", "Promise"].includes(tag) || Object.keys(value).length === 0
  return hidesContent ? prototype.constructor?.name || tag : undefined
}

/** cut ends between two characters. */
function cut(text: string, maxBytes: number): string {
  return new TextDecoder().decode(utf8(text.slice(0, maxBytes)).subarray(0, maxBytes), { stream: true })
}

function warn(scope: string, message: string): void {
  try {
    console.warn(`syllecta: in the scope ${JSON.stringify(scope)}, ${message}`)
  } catch {
    // Some programs make warnings throw. The caller still needs its value.
  }
}
