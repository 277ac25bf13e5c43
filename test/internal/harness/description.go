package harness

import (
	"fmt"
	"os"
	"sync"

	"github.com/syllecta/syllecta/api/openapicheck"
)

// description is the API's own, with which every request and response of a client is compared.
var description = sync.OnceValues(func() (*openapicheck.Description, error) {
	document, err := os.ReadFile("../../api/openapi.json")
	if err != nil {
		return nil, err
	}
	return openapicheck.Parse(document)
})

// maxUndescribed bounds how many differences are reported.
const maxUndescribed = 20

// undescribed are the first differences that were found. They make the whole run fail, since a client belongs to no test.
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
