package cli

const MaxAdminTokenBytes = maxAdminTokenBytes

var ReadLine = readLine

// TokenOrigin reads the admin token from a file, and returns what an error about the token would name.
func TokenOrigin(file string) (string, error) {
	f := AdminFlags{Term: &Terminal{Env: func(string) string { return "" }}, tokenFile: file}
	_, err := f.Token()
	return f.Term.tokenFrom, err
}
