package webhook

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Limits of a Dispute.
const (
	MaxDisputeAmount      = 99_999_999_999
	MaxTransactionIDBytes = 128
)

// Dispute is a simulated chargeback.
type Dispute struct {
	// Seed consists of letters and digits. All generated ids are derived from it, so each simulation needs a different seed.
	Seed string
	// Amount is in the currency's smallest unit, 1…MaxDisputeAmount.
	Amount int64
	// Currency is a code of three letters (ISO 4217), in any case.
	Currency string
	// TransactionID is the id of the disputed payment, of at most MaxTransactionIDBytes. If it is "", an id is generated.
	TransactionID string
	// Lifecycle asks for three webhooks, which say that the dispute was opened, is under review, and was closed. Otherwise
	// there is one webhook.
	Lifecycle bool
	// Final is how the dispute ends. If Final is "" and Lifecycle is set, the dispute ends as lost. If Final is "" without
	// Lifecycle, the single webhook says that the dispute was opened.
	Final DisputeEnd
	// At is the time of the last webhook. Each earlier webhook is one second before the next.
	At time.Time
}

// DisputeEnd is how a dispute ends for the merchant.
type DisputeEnd string

// The ways in which a dispute can end.
const (
	DisputeWon  DisputeEnd = "won"
	DisputeLost DisputeEnd = "lost"
)

// ErrNotSimulated means that a provider cannot be simulated.
var ErrNotSimulated = errors.New("webhook: disputes can be simulated only for stripe, braintree and adyen")

// disputeStage is the stage of a dispute that one webhook reports.
type disputeStage uint8

const (
	stageOpened disputeStage = iota
	stageReview
	stageWon
	stageLost
)

// disputeReport is the content of one simulated webhook: the stage, and the data that all providers send.
type disputeReport struct {
	*Dispute
	stage       disputeStage
	at          time.Time
	transaction string
}

// simulation returns the signed request that reports a stage.
type simulation func(r disputeReport, secret string) (Request, error)

var simulations = map[string]simulation{
	"stripe": simulateStripe, "braintree": simulateBraintree, "adyen": simulateAdyen,
}

// Simulate returns the requests that report a dispute, in order, as the provider would send them to a source with that
// secret. It returns ErrNotSimulated if the provider cannot be simulated. Any other error means that the requests cannot be
// signed with the secret.
func Simulate(provider, secret string, d Dispute) ([]Request, error) {
	simulate := simulations[provider]
	if simulate == nil {
		return nil, ErrNotSimulated
	}
	stages := d.stages()
	requests := make([]Request, len(stages))
	for i, stage := range stages {
		report := disputeReport{Dispute: &d, stage: stage, transaction: d.TransactionID}
		secondsBeforeLast := len(stages) - 1 - i
		report.at = d.At.UTC().Truncate(time.Second).Add(-time.Duration(secondsBeforeLast) * time.Second)
		r, err := simulate(report, secret)
		if err != nil {
			return nil, fmt.Errorf("signing a simulated webhook of %s: %w", provider, err)
		}
		requests[i] = r
	}
	return requests, nil
}

func (d *Dispute) stages() []disputeStage {
	end := stageLost
	if d.Final == DisputeWon {
		end = stageWon
	}
	switch {
	case d.Lifecycle:
		return []disputeStage{stageOpened, stageReview, end}
	case d.Final != "":
		return []disputeStage{end}
	default:
		return []disputeStage{stageOpened}
	}
}

// id returns an id in the provider's format.
func (r *disputeReport) id(prefix string) string { return prefix + r.Seed }

// eventID returns an id that is different for each stage.
func (r *disputeReport) eventID(prefix string) string {
	return r.id(prefix) + "_" + strconv.Itoa(int(r.stage))
}

// transactionID returns the dispute's TransactionID, or one in the provider's format.
func (r *disputeReport) transactionID(prefix string) string {
	if r.transaction != "" {
		return r.transaction
	}
	return r.id(prefix)
}

// exponents has the number of decimal places of each currency whose smallest unit is not 1/100 of its main unit.
var exponents = map[string]int{
	"BIF": 0, "CLP": 0, "DJF": 0, "GNF": 0, "JPY": 0, "KMF": 0, "KRW": 0, "PYG": 0, "RWF": 0, "UGX": 0, "VND": 0, "VUV": 0,
	"XAF": 0, "XOF": 0, "XPF": 0, "BHD": 3, "IQD": 3, "JOD": 3, "KWD": 3, "LYD": 3, "OMR": 3, "TND": 3,
}

// decimalAmount formats the amount in the currency's main unit.
func (d *Dispute) decimalAmount() string {
	exponent, known := exponents[strings.ToUpper(d.Currency)]
	if !known {
		exponent = 2
	}
	digits := fmt.Sprintf("%0*d", exponent+1, d.Amount)
	if exponent == 0 {
		return digits
	}
	point := len(digits) - exponent
	return digits[:point] + "." + digits[point:]
}

// simulatedPost returns a request with a body of that media type.
func simulatedPost(contentType string, body []byte, at time.Time) Request {
	return Request{
		Method: http.MethodPost, Header: http.Header{"Content-Type": {contentType}}, Body: body, ReceivedAt: at,
	}
}
