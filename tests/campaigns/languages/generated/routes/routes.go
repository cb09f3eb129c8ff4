// Routes calls the routes that the example leaves out. Its arguments are ORDER PAYEE PAYER.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"

	"pay/paxbank"
)

func must[T any](answer T, _ *http.Response, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return answer
}

func main() {
	order, payee, payer := os.Args[1], os.Args[2], os.Args[3]
	config := paxbank.NewConfiguration()
	config.Servers = paxbank.ServerConfigurations{{URL: os.Getenv("PAXBANK_URL")}}
	bank := paxbank.NewAPIClient(config)
	ctx := context.WithValue(context.Background(), paxbank.ContextAccessToken, os.Getenv("PAXBANK_TOKEN"))

	tagged := paxbank.BatchPayment{From: []string{payer}, To: []string{payee}}
	plain := tagged
	tagged.SetAmount(7)
	tagged.SetMetadata(map[string]*string{"model": paxbank.PtrString("a=b, c&d"), "order": &order})
	plain.SetAmount(9)
	plain.SetMetadata(map[string]*string{})
	batch := paxbank.PaymentsRequest{Transfers: []paxbank.BatchPayment{tagged, plain}}
	batch.SetReference(order)
	paid := must(bank.PaymentsAPI.MakeTransfers(ctx).PaymentsRequest(batch).Wait("settled").GiveUp(false).Execute())

	filter := []string{"model=a=b, c&d", "order=" + order}
	for _, payment := range must(bank.PaymentsAPI.ListPayments(ctx).Metadata(filter).Execute()).Payments {
		fmt.Println("filtered:", payment.Amount)
	}

	refund := paxbank.RefundRequest{Of: paid.Outcomes[0].Id}
	refund.SetReference(order)
	nothing := refund
	nothing.SetAmount(0)
	_, response, _ := bank.PaymentsAPI.RefundPayment(ctx).RefundRequest(nothing).Execute()
	fmt.Println("refund of 0:", response.StatusCode)
	fmt.Println("refunded:", must(bank.PaymentsAPI.RefundPayment(ctx).RefundRequest(refund).Wait("settled").Execute()).GetAmount())

	hold := paxbank.HoldRequest{From: []string{payer}, To: &payee}
	hold.SetAmount(30)
	hold.SetReference(order + "-room")
	held := must(bank.HoldsAPI.HoldMoney(ctx).HoldRequest(hold).Execute())
	fmt.Println("released:", must(bank.HoldsAPI.ReleaseHold(ctx, held.GetId()).Execute()).GetOutcome())

	hold.SetReference(order + "-stay")
	held = must(bank.HoldsAPI.HoldMoney(ctx).HoldRequest(hold).Execute())
	held = must(bank.HoldsAPI.ReplaceHold(ctx, held.GetId()).ReplacementRequest(paxbank.ReplacementRequest{}).Execute())
	var bill paxbank.PaymentRequest
	bill.SetFromHold(held.GetId())
	fmt.Println("charged:", must(bank.PaymentsAPI.MakeTransfer(ctx).PaymentRequest(bill).Execute()).GetAmount())

	fmt.Println("available:", must(bank.AccountsAPI.GetBalance(ctx, payer).Execute()).GetAvailable())

	table := must(bank.PaymentsAPI.DownloadPayments(ctx).Payer(payer).Amount(9).Execute())
	fmt.Println("rows:", strings.Count(table, payee))
}
