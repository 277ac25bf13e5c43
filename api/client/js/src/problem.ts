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

export function isTemporary({ code, status = 0 }: SyllectaError): boolean {
  return ["no_connection", "no_response", "rate_limited"].includes(code) || [307, 500, 502, 503, 504].includes(status)
}

export function maybeApplied({ code }: SyllectaError): boolean {
  return ["no_response", "bad_response", "outcome_unknown", "internal"].includes(code)
}

export function problemOf(url: URL, { status, retryAfter }: Pick<HTTPResponse, "status" | "retryAfter">, problem: Problem): SyllectaError {
  const unexpected =
    status === 0
      ? "browsers hide redirects: run the cluster with --followers=forward"
      : `the response of ${url.host} (status ${status}) is not one of Syllecta's API`
  const error = new SyllectaError(problem.code ?? "bad_response", problem.detail ?? unexpected, {
    status,
    requestId: problem.requestId,
    retryAfterMs: problem.retryAfterMs ?? (Number(retryAfter) * 1000 || undefined),
  })
  if (problem.state) recordOfProblem.set(error, { state: problem.state, fingerprint: problem.fingerprint })
  return error
}
