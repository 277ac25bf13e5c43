// What a response, or the lack of one, means for the next attempt.
import { SyllectaError } from "./errors.js"
import type { HTTPResponse } from "./http.js"

export interface Problem {
  code?: string
  status?: number
  detail?: string
  requestId?: string
  retryAfterMs?: number
  state?: "locked" | "lapsed" | "completed"
  fingerprint?: string
}

/** What a `fingerprint_mismatch` says about the record. It is no field of the error, which a program may show to another caller. */
export const recordOfProblem = new WeakMap<SyllectaError, Required<Pick<Problem, "state">> & Pick<Problem, "fingerprint">>()

export const isSuccess = (value: object): boolean => "cached" in value || "ok" in value

export function leaderSilent(origin: string): SyllectaError {
  return new SyllectaError("leader_silent", `no response from the leader ${new URL(origin).host}`, { status: 307 })
}

export function isTemporary(error: SyllectaError): boolean {
  const { code, status = 0 } = error
  return ["no_connection", "no_response", "rate_limited"].includes(code) || [307, 500, 502, 503, 504].includes(status) || isGatewayFault(error)
}

/** isNodeFault reports whether another node may serve the request at once. `busy` and 429 hold for the whole cluster. */
export function isNodeFault(error: SyllectaError): boolean {
  const { code, status } = error
  return isTemporary(error) && (status === undefined || (status >= 500 && code !== "busy"))
}

/** isGatewayFault recognises the further statuses with which a gateway asks for a request again. The cluster's own limits last. */
export function isGatewayFault({ code, status = 0 }: SyllectaError): boolean {
  return ([408, 425, 429, 501].includes(status) || status > 504) && !["rate_limited", "usage_limit_exceeded", "storage_full"].includes(code)
}

export function maybeApplied({ code, status }: SyllectaError): boolean {
  return ["no_response", "bad_response", "outcome_unknown", "internal"].includes(code) || status === 408 || status === 502 || status === 504
}

/** isRefusal reports whether a result will never be accepted as it is, while a smaller one may be. */
export function isRefusal(error: unknown): error is SyllectaError {
  return error instanceof SyllectaError && (error.status === 400 || error.status === 413)
}

/** isVerdict reports whether it is no use to repeat a report. A gateway can have codes of its own, so only the cluster's count. */
export function isVerdict(error: unknown): boolean {
  const verdicts = ["lock_lost", "already_completed", "conflict", "invalid_api_key", "forbidden", "tenant_suspended", "upgrade_pending"]
  return !(error instanceof SyllectaError) || verdicts.includes(error.code) || isRefusal(error)
}

export function problemOf(url: URL, { status, retryAfter }: Pick<HTTPResponse, "status" | "retryAfter">, problem: Problem): SyllectaError {
  const unexpected =
    status === 0
      ? "browsers hide redirects: run the cluster with --followers=forward"
      : `the response from ${url.host} (status ${status}) is not a Syllecta API response`
  const error = new SyllectaError(problem.code ?? "bad_response", problem.detail ?? unexpected, {
    status,
    requestId: problem.requestId,
    retryAfterMs: problem.retryAfterMs ?? (Number(retryAfter) * 1000 || undefined),
  })
  if (problem.state) recordOfProblem.set(error, { state: problem.state, fingerprint: problem.fingerprint })
  return error
}
