// Command tutorial runs the mock bank or the shop of docs/idempotency/tutorial.md. The environment variables BANK and SHOP hold the
// addresses of these two services.
package main

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

func main() {
	if err := run(strings.Join(os.Args[1:], " ")); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(service string) error {
	bank := os.Getenv("BANK")
	shop := os.Getenv("SHOP")
	switch {
	case bank == "" || shop == "":
		return errors.New("BANK or SHOP is not set; run: export BANK=localhost:8001 SHOP=localhost:8002")
	case service == "bank":
		return serve(service, bank, newBank())
	case service == "shop":
		handler, err := newShop(bank)
		if err != nil {
			return err
		}
		return serve(service, shop, handler)
	default:
		return errors.New("name one service: bank or shop")
	}
}

func serve(service, address string, handler http.Handler) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("starting the %s: %w", service, err)
	}
	fmt.Printf("the %s listens on %s\n", service, address)
	server := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
	return server.Serve(listener)
}
