// This program does its work once, and prints the saved result.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	syllecta "github.com/syllecta/syllecta/api/client"
)

func main() {
	c, err := syllecta.New()
	if err != nil {
		log.Fatal(err)
	}
	receipt, err := syllecta.Once(context.Background(), c, "charge", "1", func(context.Context, *syllecta.Lock) (string, error) {
		runs, _ := os.ReadFile("runs") // the file is absent before the first run
		return os.Args[1], os.WriteFile("runs", append(runs, "ran\n"...), 0o644)
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(receipt)
}
