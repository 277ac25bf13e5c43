package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
)

// askScript is the shell script that is passed to `syllecta once --reconcile`. It asks the bank whether the order was
// already charged. Its %s stands for the URL of the bank.
const askScript = `found=$(curl --fail --silent %s) || exit 1
case $found in *'"receipt":""'*) exit 119 ;; esac
echo "$found"`

// runCommand charges an order by running curl under `syllecta once`.
func runCommand(binary string, j job) {
	args := []string{"once", "--scope=orders", "--key", j.Key, "--wait=1s", "--lease", ms(j.LeaseMs).String()}
	if j.AtMostOnce {
		args = append(args, "--at-most-once")
	} else {
		args = append(args, "--reconcile", fmt.Sprintf(askScript, j.Bank))
	}
	args = append(args, "--", "curl", "--fail", "--silent", "--max-time", fmt.Sprint(ms(j.GiveUpMs).Seconds()), "-X", "POST", j.Bank)

	cmd := exec.Command(binary, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	var response script
	if err == nil {
		err = json.Unmarshal(out, &response)
	}
	if err != nil {
		say("failed", j, 0, err.Error())
		return
	}
	say("returned", j, 0, response.Receipt)
}
