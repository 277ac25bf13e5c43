// A reporter for node --test. It prints a line for each test, in the form that released_tests_test.go reads.
export default async function* verdicts(events) {
  const names = []
  for await (const { type, data } of events) {
    if (type === "test:start") names.splice(data.nesting, Infinity, data.name)
    if (type === "test:stderr") yield data.message
    if (type !== "test:pass" && type !== "test:fail") continue
    const error = data.details.error
    if (error?.failureType === "subtestsFailed") continue
    const Action = error ? "fail" : data.skip ? "skip" : "pass"
    const Output = String(error?.cause?.stack ?? error?.message ?? "")
    yield `\n${JSON.stringify({ Action, Test: [...names.slice(0, data.nesting), data.name].join("/"), Output })}\n`
  }
}
