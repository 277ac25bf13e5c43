package clients

func init() {
	onNode := func(name, server string, protocol callerProtocol, variants ...string) leavingRow {
		start := serves("node", "js/dist/leaving.js", server)
		return leavingRow{name: name, language: typeScript, start: start, protocol: protocol, variants: variants}
	}
	heavy := func(row leavingRow) leavingRow {
		row.runtimes = true
		row.endless = []string{"stream"} // takes 30 seconds
		return row
	}
	onRuntime := func(name string, flags ...string) leavingRow {
		line := append([]string{"js/runtimes/node_modules/.bin/" + name, "run"}, flags...)
		return leavingRow{
			name: "hono-" + name, language: typeScript, start: serves(append(line, "js/dist/leaving-runtime.js")...),
			variants: []string{"stream/helper"}, blind: "a listener on the request's signal could change what the runtime does",
		}
	}
	fastify := []string{"json/callback", "empty/send", "stream/web", "stream/response", "bank/web"}
	leavingRows = append(leavingRows,
		onNode("express", "express", http1, "file/download", "stream/pipeline", "stream/web", "stream/write"),
		onNode("fastify", "fastify", http1, fastify...),
		onNode("fastify-h2c", "fastify-h2c", h2c, fastify...),
		onNode("fastify-h2c-reset", "fastify-h2c", h2cReset, fastify...),
		onNode("hono", "hono", http1, "stream/helper"),
		onNode("fetch", "fetch", http1),
		heavy(onNode("hono-h2c-reset", "hono-h2c", h2cReset, "stream/helper")),
		heavy(onNode("nestjs", "nestjs", http1)),
		heavy(onNode("next", "next", http1)),
		heavy(onRuntime("bun")),
		heavy(onRuntime("deno", "--allow-net", "--allow-env", "--allow-read", "--no-lock")),
	)
}
