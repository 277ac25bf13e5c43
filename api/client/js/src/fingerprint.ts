// A program without types may pass any value as a fingerprint. Records outlive a deployment, so its text must never change.
import { byteLength } from "./bytes.js"
import { isMeaningless } from "./meaningless.js"

const maxBytes = 256

/** textOf returns the text that a record has for a fingerprint. It throws if that text cannot tell requests apart. */
export function textOf(fingerprint: unknown): string {
  const text = (fingerprint ?? "") + "" // unlike String, the operator prefers an object's valueOf
  const hidesContent = typeof fingerprint === "function" || (typeof fingerprint === "object" && text.includes("[object "))
  if (hidesContent) throw new TypeError("fingerprint is an object, a promise or a function, which cannot tell requests apart; pass a string")
  if (isMeaningless(text)) throw new TypeError(`fingerprint is "${text}", which cannot tell requests apart; pass a hash of the request`)
  if (byteLength(text) > maxBytes) throw new RangeError(`fingerprint must be at most ${maxBytes} bytes long`)
  return text
}
