package clients

func init() {
	endless := []string{"stream"}
	onNode := func(name, server string, protocol callerProtocol, variants ...string) leavingRow {
		start := serves("node", "js/dist/leaving.js", server)
		return leavingRow{name: name, language: typeScript, start: start, protocol: protocol, variants: variants, endless: endless}
	}
	heavy := func(row leavingRow) leavingRow {
		row.runtimes = true
		return row
	}
	onRuntime := func(name string, flags ...string) leavingRow {
		line := append([]string{"js/runtimes/node_modules/.bin/" + name, "run"}, flags...)
		return leavingRow{
			name: "hono-" + name, language: typeScript, start: serves(append(line, "js/dist/leaving-runtime.js")...),
			variants: []string{"stream/helper"}, endless: endless,
			blind: "a listener on the request's signal could change what the runtime does",
		}
	}
	streaming := func(row leavingRow, routes ...string) leavingRow {
		row.streams = map[string]string{}
		for _, route := range routes {
			row.streams[route] = "the handler hands a stream to the framework"
		}
		return row
	}
	onFastify := func(name, server string, protocol callerProtocol) leavingRow {
		row := onNode(name, server, protocol, "json/callback", "stream/web", "stream/response", "bank/web")
		return streaming(row, "bank", "bank/web")
	}
	for _, server := range []string{"express", "fastify", "hono"} {
		for _, side := range []string{"before", "after"} {
			start := serves("node", "js/dist/leaving.js", server, side)
			leavingRows = append(leavingRows, leavingRow{name: server + "-gzip-" + side, language: typeScript, start: start, compresses: true})
		}
	}
	leavingRows = append(leavingRows,
		streaming(onNode("express", "express", http1, "file/download", "stream/pipeline", "stream/web", "stream/write"), "bank"),
		onFastify("fastify", "fastify", http1),
		onFastify("fastify-h2c", "fastify-h2c", h2c),
		onFastify("fastify-h2c-reset", "fastify-h2c", h2cReset),
		onNode("hono", "hono", http1, "stream/helper"),
		onNode("fetch", "fetch", http1),
		heavy(onNode("hono-h2c-reset", "hono-h2c", h2cReset, "stream/helper")),
		heavy(streaming(onNode("nestjs", "nestjs", http1), "large", "bank")),
		heavy(onNode("next", "next", http1)),
		heavy(onRuntime("bun")),
		heavy(onRuntime("deno", "--allow-net", "--allow-env", "--allow-read", "--no-lock")),
	)
}
