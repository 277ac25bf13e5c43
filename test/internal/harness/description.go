package harness

import (
	"fmt"
	"os"
	"sync"

	"github.com/syllecta/syllecta/api/openapicheck"
)

// description returns the parsed openapi.json, with which the clients' requests and responses are compared.
var description = sync.OnceValues(func() (*openapicheck.Description, error) {
	document, err := os.ReadFile("../../api/openapi.json")
	if err != nil {
		return nil, err
	}
	return openapicheck.Parse(document)
})

// maxUndescribed limits how many differences are reported.
const maxUndescribed = 20

// undescribed holds the first few differences from openapi.json that were seen. Its mutex guards the field `found`. A
// difference fails the whole test run instead of one test, because a client does not know which test uses it.
var undescribed struct {
	sync.Mutex
	found []string
}

// CompareWithDescription fails the whole run if the exchange differs from openapi.json.
func CompareWithDescription(x *openapicheck.Exchange) {
	d, err := description()
	if err == nil {
		err = d.Check(x)
	}
	if err == nil {
		return
	}
	undescribed.Lock()
	defer undescribed.Unlock()
	if len(undescribed.found) < maxUndescribed {
		undescribed.found = append(undescribed.found, err.Error())
	}
}

// reportUndescribed prints the differences, and reports whether there are any.
func reportUndescribed() bool {
	undescribed.Lock()
	defer undescribed.Unlock()
	for _, text := range undescribed.found {
		fmt.Println("FAIL: not as api/openapi.json describes it:", text)
	}
	return len(undescribed.found) > 0
}
