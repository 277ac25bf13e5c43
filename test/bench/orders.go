package main

import (
	"encoding/json"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"strconv"
	"time"
)

// orderResult is a made-up shop order, which the benchmark saves as the result of a job.
type orderResult struct {
	ID         string   `json:"id"`
	Status     string   `json:"status"`
	Currency   string   `json:"currency"`
	TotalCents int      `json:"totalCents"`
	CreatedAt  string   `json:"createdAt"`
	Payment    payment  `json:"payment,omitzero"`
	Customer   customer `json:"customer,omitzero"`
	Shipping   address  `json:"shipping,omitzero"`
	Items      []item   `json:"items,omitzero"`
}

type payment struct {
	ID       string `json:"id"`
	Brand    string `json:"brand"`
	Last4    string `json:"last4"`
	Captured bool   `json:"captured"`
}

type customer struct {
	ID    string `json:"id"`
	Name  string `json:"name"`
	Email string `json:"email"`
}

type address struct {
	Street     string `json:"street"`
	City       string `json:"city"`
	PostalCode string `json:"postalCode"`
	Country    string `json:"country"`
}

type item struct {
	SKU       string  `json:"sku"`
	Title     string  `json:"title"`
	Quantity  int     `json:"quantity"`
	UnitCents int     `json:"unitCents"`
	TaxRate   float64 `json:"taxRate"`
}

// orders generates an order for each key. The field `parts` is the number of optional sections in an order, and so sets its
// size. The first three sections are the payment, the customer and the address, and each further section is an item.
type orders struct{ parts int }

const partsBeforeItems = 3

// newOrders returns the generator whose orders, encoded as JSON, come closest to the given size on average.
func newOrders(bytes int) orders {
	const itemsMeasured = 100
	full := orders{partsBeforeItems}.meanBytes()
	if extra := float64(bytes) - full; extra > 0 {
		each := (orders{partsBeforeItems + itemsMeasured}.meanBytes() - full) / itemsMeasured
		return orders{partsBeforeItems + int(math.Round(extra/each))}
	}
	var o orders
	for (o.meanBytes()+orders{o.parts + 1}.meanBytes())/2 < float64(bytes) {
		o.parts++
	}
	return o
}

func (o orders) meanBytes() float64 {
	const samples = 16
	keys := newKeys("sample", 0, 1)
	sum := 0
	for range samples {
		sum += len(o.encoded(keys.take()))
	}
	return float64(sum) / samples
}

// of returns the order of a key. The key seeds the generator, so the same key always has the same order. Two keys share ids,
// amounts or times only by chance.
func (o orders) of(key string) orderResult {
	seed := fnv.New64a()
	seed.Write([]byte(key))
	d := dice{rand.New(rand.NewPCG(seed.Sum64(), 0))}
	const firstSecond, seconds = 1_767_225_600, 365 * 24 * 60 * 60
	made := orderResult{
		ID:         key,
		Status:     d.pick("paid", "paid", "authorized", "pending"),
		Currency:   d.pick("EUR", "USD", "GBP"),
		TotalCents: 490 + d.IntN(1000),
		CreatedAt:  time.Unix(firstSecond+d.Int64N(seconds), 0).UTC().Format(time.RFC3339),
	}
	if o.parts >= 1 {
		made.Payment = payment{d.id("pay_", 24), d.pick("visa", "mastercard", "amex"), d.digits(4), made.Status == "paid"}
	}
	if o.parts >= 2 {
		user := d.id("", 8)
		made.Customer = customer{d.id("cus_", 14), d.pick(materials...) + " " + d.pick(goods...) + " Ltd", user + "@example.com"}
	}
	if o.parts >= partsBeforeItems {
		made.Shipping = address{
			d.digits(3) + " " + d.pick(materials...) + d.pick(" Street", " Road", " Lane"),
			d.pick("Lisbon", "Zürich", "Leeds", "Toronto", "Kraków", "Denver", "Osaka", "Lyon"),
			d.digits(5), d.pick("PT", "CH", "GB", "CA", "PL", "US", "JP", "FR"),
		}
		made.Items = make([]item, o.parts-partsBeforeItems)
	}
	for i := range made.Items {
		title := d.pick(materials...) + " " + d.pick(goods...) + d.pick(", small", ", large", ", set of 4", `, 12"`)
		made.Items[i] = item{d.id("sku_", 10), title, 1 + d.IntN(5), 99 + d.IntN(20_000), float64(5+d.IntN(20)) / 100}
		made.TotalCents += made.Items[i].Quantity * made.Items[i].UnitCents
	}
	return made
}

// encoded returns the order as JSON, for the clients that save bytes.
func (o orders) encoded(key string) []byte {
	body, _ := json.Marshal(o.of(key)) // no field can fail
	return body
}

var (
	materials = []string{"Oak", "Walnut", "Copper", "Linen", "Marble", "Bamboo", "Steel", "Wool", "Glass", "Slate", "Cedar", "Brass"}
	goods     = []string{"Lamp", "Kettle", "Shelf", "Basket", "Mirror", "Blanket", "Vase", "Tray", "Stool", "Clock", "Frame", "Bowl"}
)

type dice struct{ *rand.Rand }

func (d dice) pick(words ...string) string { return words[d.IntN(len(words))] }

func (d dice) digits(n int) string {
	low := int(math.Pow10(n - 1))
	return strconv.Itoa(low + d.IntN(9*low))
}

func (d dice) id(prefix string, length int) string {
	const letters = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	text := append(make([]byte, 0, 32), prefix...)
	for range length {
		text = append(text, letters[d.IntN(len(letters))])
	}
	return string(text)
}
