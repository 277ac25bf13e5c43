// This file keeps the archives out of the module that users of the Go client download.
module github.com/syllecta/syllecta/test/stored/testdata
