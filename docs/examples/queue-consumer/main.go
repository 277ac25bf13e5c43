// Command queue-consumer sends each invoice of a queue once, although the queue delivers at least once.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
)

// send stands for the work that your service does for each invoice.
func send(_ context.Context, invoice Invoice) (mailID string, err error) {
	if invoice.To == "" {
		return "", syllecta.Final(errors.New("the invoice has no recipient"))
	}
	log.Printf("sending %s to %s", invoice.ID, invoice.To)
	return "mail-" + invoice.ID, nil
}

func main() {
	log.SetFlags(0)
	crash := flag.Bool("crash", false, "die after a result is saved, before its message is acknowledged")
	flag.Parse()
	if err := run("queue", *crash); err != nil {
		log.Fatal(err)
	}
}

// run consumes each message of the queue once. A real service would wait for more messages instead of returning.
func run(queue string, crash bool) error {
	client, err := syllecta.New() // reads SYLLECTA_SERVER and SYLLECTA_API_KEY
	if err != nil {
		return err
	}
	files, err := receive(queue)
	if err != nil {
		return err
	}
	consumer := Consumer{Client: client, Send: send}
	var failures error
	for _, file := range files {
		var message Message = file
		if crash {
			message = crashBeforeAck{file}
		}
		if mailID, err := consumer.Consume(context.Background(), message); err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", file.path, err))
		} else {
			log.Printf("%s: acknowledged with %s", file.path, mailID)
		}
	}

	// During an outage, the client keeps trying to save results in the background. Wait for that before the program ends.
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return errors.Join(failures, client.Flush(ctx))
}

// crashBeforeAck ends the process after the invoice was sent, but before the broker gets the acknowledgement.
type crashBeforeAck struct{ Message }

func (crashBeforeAck) Ack() error {
	log.Fatal("crashing before the message is acknowledged")
	return nil
}
