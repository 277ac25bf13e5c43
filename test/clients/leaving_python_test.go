package clients

func init() {
	row := func(name string, variants ...string) leavingRow {
		start := serves(inPython("python/leaving_server.py", name)...)
		return leavingRow{name: name, language: python, start: start, variants: variants, endless: []string{"stream"}}
	}
	compressing := func(name string) leavingRow {
		start := serves(inPython("python/leaving_server.py", name)...)
		return leavingRow{name: name, language: python, start: start, compresses: true}
	}
	django := row("django", "stream/sync", "json/async")
	django.holdsBack = map[string]string{"stream/sync": "under ASGI, Django reads a synchronous iterator to its end first"}
	leavingRows = append(leavingRows,
		row("starlette", "stream/sync"),
		row("fastapi", "stream/sync"),
		row("fastapi-with-inner-middleware"),
		row("fastapi-with-outer-middleware"),
		compressing("fastapi-with-inner-gzip"),
		compressing("fastapi-with-outer-gzip"),
		django,
		compressing("django-with-gzip"),
	)
}
