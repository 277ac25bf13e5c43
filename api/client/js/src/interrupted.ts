// Libraries share no class for failures of the network, and instanceof fails between realms. So errors are told by their fields.

/** How many errors are searched. Causes can form a circle. */
const maxErrors = 256
const maxMessageLength = 2000

/** The fields in which libraries keep a cause that may be a list or a plain object. An Error is found in any field. */
const causeFields = ["cause", "errors", "error", "suppressed", "reason", "detail", "raw", "originalError"]

const anyOf = (patterns: RegExp[], flags = "") => new RegExp(patterns.map(({ source }) => source).join("|"), flags)

/** Of an error or its classes. OrderCancelledError is the program's own. */
const names = anyOf([
  /Timeout|TimedOut|DeadlineExceeded/,
  /^(Abort|Cancel|Cancell?ed|Cancellation|APIUserAbort|RequestAborted)(Error|Exception)?$/,
  /(Connection|Network|Networking|Socket|ServerSelection)(Error|Exception)$/,
  /Connection(Closed|Lost|Reset|Refused|Aborted)|^(SocketClosed|BrokenPipe|UnexpectedEof|MaxRetriesPerRequest)/,
  /(JSON|Json|XML|Xml|SAX|Response)(Pars|Decod)|^Deserialization/, // a bare ParseError is often a validator's
])

const errno = /\bE(CONN[A-Z]+|(SOCKET)?TIMEDOUT|TIMEOUT|SOCKET|PIPE|NOTFOUND|AI_AGAIN|(HOST|NET)(UNREACH|DOWN|RESET)|PROTO|IO|NOSPC|CANCELED)\b/

const codes = anyOf([
  errno,
  /^(UND_ERR_(?!INVALID_ARG)|HPE_|Z_BUF_ERROR|ABORT_ERR|ERR_(NETWORK|CANCELED|SOCKET_|STREAM_|HTTP2_|SSL_|TLS_|READING_RESPONSE))/, // Node, undici, axios, got
  /^(Connection(Closed|Refused)|FailedToOpenSocket|Malformed_HTTP_Response)$/, // Bun
  /^(PROTOCOL_)?(CONNECT(ION)?|SEQUENCE)_(LOST|CLOSED|ENDED|DESTROYED|TIMEOUT)$|^(08\w{3}|57014|57P0[123]|P100[128]|P1017|P2024)$/, // MySQL, PostgreSQL, Prisma
  /^(unavailable|outcome_unknown|lock_lost|deadline[-_]exceeded)$/, // this client, Firebase
  /^(Z_DATA_ERROR|ERR__ERROR_|ZSTD_error|ERR_ENCODING_INVALID_ENCODED_DATA|ERR_BODY_PARSE_FAILURE|PARSE_ERROR$)/, // Node's decoders, got, Azure
])

/** For errors with nothing else to tell them by: those of fetch outside Node, of pg, of ioredis, of parsers, and of a race with a timer. */
const messages = anyOf(
  [
    /fetch failed|^failed to fetch$|^load failed$|^terminated$|^network ?error|error sending request|error reading a body/,
    /socket hang up|stream has been aborted|operation was aborted|connection (was |is )?(lost|closed|reset|terminated)/,
    /\btimed out\b|^((query read|request|operation) )?timeout[.!]?$|\btimeout (of \d|after|exceeded|expired)/,
    /"(\.\.\.)? is not valid JSON|JSON at position|end of JSON input|JSON[. ]parse( error)?:|invalid JSON (received|response)|deserialization error/,
    /\nLine: \d+\nColumn: \d+|(closing|unclosed) tag|char '.' is not expected/, // xml2js, fast-xml-parser
  ],
  "i",
)

/** CANCELLED, DEADLINE_EXCEEDED and UNAVAILABLE. */
const grpcCodes: unknown[] = [1, 4, 14]
/** A gateway has lost its connection, or its patience. */
export const gatewayStatuses: unknown[] = [502, 504]

type Fields = Record<string, unknown>

/** interrupted reports whether an error, or one that it wraps, is a failure of network, I/O, time, cancellation or a parser. */
export function interrupted(error: unknown): boolean {
  const found = new Set([error])
  try {
    for (const next of found) {
      if (typeof next !== "object" || next === null) continue
      if (isInterruption(next as Fields)) return true
      for (const cause of causesOf(next as Fields)) if (found.add(cause).size > maxErrors) return true
    }
    return false
  } catch {
    return true // an error that cannot be read to its end may hide one
  }
}

function causesOf(error: Fields): unknown[] {
  const isError = (value: unknown) => value instanceof Error || Object.prototype.toString.call(value) === "[object Error]"
  const causes = [...causeFields.flatMap((field) => error[field]), ...Object.values(error).filter(isError)]
  return causes.filter((cause) => typeof cause === "object")
}

function isInterruption(error: Fields): boolean {
  const matches = (pattern: RegExp, text: unknown) => typeof text === "string" && pattern.test(text.slice(0, maxMessageLength))
  for (let parent = Object.getPrototypeOf(error); parent; parent = Object.getPrototypeOf(parent)) {
    if (matches(names, parent.constructor?.name)) return true
  }
  const response = error.response as Fields | undefined
  return (
    matches(names, error.name) ||
    matches(names, error.type) ||
    matches(codes, error.code) ||
    matches(messages, error.message) ||
    matches(errno, error.message) ||
    (error.name === "SyntaxError" && !matches(/BigInt|regular expression/, error.message)) ||
    (error.name === "ParseError" && "locator" in error) || // xmldom
    typeof error.syscall === "string" ||
    (typeof error.details === "string" && "metadata" in error && grpcCodes.includes(error.code)) ||
    Boolean(error.isAxiosError && error.request && !response) ||
    [error, response, error.$metadata as Fields | undefined].some(hasDoubtfulStatus)
  )
}

/** A 408 or 5xx says nothing about the effect. The program's own errors often have the status 500, too, but no sign of a response. */
function hasDoubtfulStatus(fields?: Fields): boolean {
  const status = [fields?.status, fields?.statusCode, fields?.httpStatusCode].find(Number.isInteger) as number
  const received = fields?.headers ?? fields?.responseHeaders ?? fields?.httpStatusCode
  return received ? status === 408 || status >= 500 : gatewayStatuses.includes(status)
}
