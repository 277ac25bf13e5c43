// JSON.parse rounds an integer above 2^53, such as a 64-bit ID that another language has saved.
import { randomHex } from "./bytes.js"

/** Every integer with fewer digits is exact. */
const manyDigits = /\d{16}/
const longInteger = /^(-?\d{16,})(\.0+)?$/
/** An escape, a quote, or a number. A pattern for whole strings could exhaust the stack. */
const tokens = /\\.|"|-?\d[\d.eE+-]*/g

/**
 * parseExact is JSON.parse, but returns a bigint for each integer that a number would change. Whatever JSON.stringify has written
 * stays a number. A reviver in Node 20 does not get a number's text, so these integers pass through JSON.parse as marked strings.
 */
export function parseExact(json: string): unknown {
  if (!manyDigits.test(json)) return JSON.parse(json)
  let mark: string | undefined
  let isInString = false
  const marked = json.replace(tokens, (token) => {
    if (token === '"') isInString = !isInString
    const digits = isInString ? undefined : longInteger.exec(token)?.[1]
    if (!digits || String(Number(digits)) === digits) return token
    mark ??= randomHex(32)
    return `"${mark}${digits}"`
  })
  return mark ? parseMarked(marked, mark) : JSON.parse(json)
}

function parseMarked(json: string, mark: string): unknown {
  return JSON.parse(json, (_, value) => (typeof value === "string" && value.startsWith(mark) ? BigInt(value.slice(mark.length)) : value))
}
