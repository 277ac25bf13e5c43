package redis

// scriptTable has the scripts that the listener recognises. It holds only their hashes: the texts belong to the libraries.
var scriptTable = []script{
	{libraries: "the release in the documentation of Redis", plain: "436c6eb9061c0fd6bb5eb9f0ccd80873a070bd03", run: release(oneOrZero)},
}
