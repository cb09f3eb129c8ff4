// Pay takes a payment, a refusal, and a hold with its charge, through a generated client.
//
//	go run . ORDER PRICE PAYEE PAYER...
//
// docs/guides/languages.md shows how to generate the package paxbank.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"pay/paxbank"
)

// The program is a till of this site, which therefore decides every attempt. The site must not change while an
// order is unfinished, because two sites could each pay that order.
const site = "A"

// A sender makes one attempt of an order, with the given id.
type sender func(id string) (*paxbank.Outcome, *http.Response, error)

// pay sends an order for up to a minute, and returns the step that is left to you, with the last answer.
// The step is "final" if the order is approved or refused. After "repeat" or "person", the order may be paid.
func pay(key string, send sender) (string, *paxbank.Outcome, error) {
	id, err := storedID(key)
	if err != nil {
		return "", nil, err
	}

	end := time.Now().Add(time.Minute)
	for {
		status, answer := attempt(send, id)
		switch nextStep(status, answer) {
		case "final":
			return "final", answer, nil
		case "new_id":
			if id, err = storeNewID(key); err != nil {
				return "", nil, err
			}
		case "repeat", "other_node":
		default: // "person", or a step of a later release
			return "person", answer, nil
		}

		if time.Now().After(end) {
			return "repeat", answer, nil
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// attempt returns the status and the body of one attempt. The body is empty if no node has answered.
func attempt(send sender, id string) (int, *paxbank.Outcome) {
	answer, response, err := send(id)
	if response == nil {
		log.Print("no answer: ", err)
		return 0, &paxbank.Outcome{}
	}

	// The client reports 409 and 504 as errors, but their bodies are answers too.
	var failure *paxbank.GenericOpenAPIError
	if errors.As(err, &failure) {
		err = json.Unmarshal(failure.Body(), &answer)
	}
	if err != nil || answer == nil {
		answer = &paxbank.Outcome{}
	}
	return response.StatusCode, answer
}

// nextStep reads an answer. Only an approval or a refusal ends an order, because an earlier attempt may have paid,
// even one that the HTTP library made without telling you.
func nextStep(status int, answer *paxbank.Outcome) string {
	step := answer.GetNextStep()
	switch {
	case answer.GetOutcome() == "approved" || answer.GetOutcome() == "refused":
		return cmp.Or(step, "final")
	case step == "final":
		return "person"
	case step == "new_id":
		return "repeat"
	case step != "":
		return step
	case status >= 300 && status < 500 && status != 408 && status != 409 && status != 429:
		return "person" // A proxy has rejected the request.
	default:
		return "repeat"
	}
}

// storedID returns the id of an order. Its file stands in for a column of your table of orders.
func storedID(key string) (string, error) {
	id, err := os.ReadFile(filepath.Join("orders", url.QueryEscape(key)))
	if errors.Is(err, fs.ErrNotExist) {
		return storeNewID(key)
	}
	return string(id), err
}

// storeNewID gives an order a version 7 UUID, and stores it before it is sent.
func storeNewID(key string) (string, error) {
	random := make([]byte, 10)
	if _, err := rand.Read(random); err != nil {
		return "", err
	}
	now, digits := fmt.Sprintf("%012x", time.Now().UnixMilli()), fmt.Sprintf("%x", random)
	id := fmt.Sprintf("%s-%s-7%s-8%s-%s", now[:8], now[8:], digits[:3], digits[3:6], digits[6:18])

	if err := os.MkdirAll("orders", 0o700); err != nil {
		return "", err
	}
	return id, os.WriteFile(filepath.Join("orders", url.QueryEscape(key)), []byte(id), 0o600)
}

func connect() (*paxbank.APIClient, error) {
	address := cmp.Or(os.Getenv("PAXBANK_URL"), "http://127.0.0.1:8080")
	config := paxbank.NewConfiguration()
	config.Servers = paxbank.ServerConfigurations{{URL: strings.TrimRight(address, "/")}}
	config.AddDefaultHeader("Paxbank-Till", site)
	// The node decides within 10 seconds, and its answer can take 5 more.
	config.HTTPClient = &http.Client{Timeout: 15 * time.Second}

	if token := os.Getenv("PAXBANK_TOKEN"); token != "" {
		config.AddDefaultHeader("Authorization", "Bearer "+token)
	}
	if path := os.Getenv("PAXBANK_CA"); path != "" {
		pem, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s has no certificate", path)
		}
		config.HTTPClient.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	}
	return paxbank.NewAPIClient(config), nil
}

// isReleased reports whether a hold has ended without a charge, which the retry of an approved hold can reveal.
func isReleased(hold *paxbank.Outcome) bool {
	return hold.GetHoldState() == "ended" && !hold.GetMayBeCharged()
}

// take completes an order and prints its result. It ends the program if the order is still in doubt.
func take(key string, send sender) *paxbank.Outcome {
	step, answer, err := pay(key, send)
	if err != nil {
		log.Fatal(err)
	}

	reason, failure := answer.GetReason(), answer.GetError()
	why := cmp.Or(reason.GetMessage(), failure.GetMessage())
	switch {
	case step == "person":
		log.Fatalf("%s: needs a person, and may be paid. %s", key, why)
	case step == "final" && answer.GetOutcome() == "refused":
		fmt.Printf("%s: declined. %s\n", key, why)
	case step == "final" && isReleased(answer):
		fmt.Printf("%s: released\n", key)
	case step == "final" && answer.Hold.Get() != nil:
		fmt.Printf("%s: held %d\n", key, answer.GetHold())
	case step == "final" && answer.Kept.Get() != nil:
		// Deliver goods only for kept, because the retry of a refunded payment is still approved.
		fmt.Printf("%s: paid %d\n", key, answer.GetKept())
	default:
		log.Fatalf("%s: may be paid. Run the program again.", key)
	}
	return answer
}

func main() {
	log.SetFlags(0)
	if len(os.Args) < 5 {
		log.Fatal("usage: pay ORDER PRICE PAYEE PAYER...")
	}
	order, payee, payers := os.Args[1], os.Args[3], os.Args[4:]
	price, err := strconv.ParseInt(os.Args[2], 10, 64)
	if err != nil {
		log.Fatal(err)
	}
	bank, err := connect()
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()

	sell := func(reference string, amount int64) {
		take(reference, func(id string) (*paxbank.Outcome, *http.Response, error) {
			payment := paxbank.PaymentRequest{From: payers, To: []string{payee}}
			payment.SetAmount(amount)
			payment.SetReference(reference)
			payment.SetId(id)
			return bank.PaymentsAPI.MakeTransfer(ctx).PaymentRequest(payment).Execute()
		})
	}
	sell(order+"-book", price)
	sell(order+"-yacht", 1_000_000_000_000)

	held := take(order+"-room", func(id string) (*paxbank.Outcome, *http.Response, error) {
		hold := paxbank.HoldRequest{From: payers, To: &payee}
		hold.SetAmount(price)
		hold.SetReference(order + "-room")
		hold.SetId(id)
		return bank.HoldsAPI.HoldMoney(ctx).HoldRequest(hold).Execute()
	})

	// If an earlier run has charged the hold, the same charge returns its first answer.
	if held.GetOutcome() == "approved" && !isReleased(held) {
		take(order+"-bill", func(id string) (*paxbank.Outcome, *http.Response, error) {
			var charge paxbank.ChargeRequest
			charge.SetAmount((price + 1) / 2)
			charge.SetReference(order + "-bill")
			charge.SetId(id)
			return bank.HoldsAPI.ChargeHold(ctx, held.GetId()).ChargeRequest(charge).Execute()
		})
	}
}
