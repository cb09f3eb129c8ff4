// Operations calls every operation of the simple document but the streams, at a new cluster, and prints a result of
// each. Node C has lost its store, and node D wants to join.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
	"time"

	"pay/paxbank"
)

const day = 24 * 60 * 60 * 1000

var (
	bank *paxbank.APIClient
	ctx  = context.WithValue(context.Background(), paxbank.ContextAccessToken, os.Getenv("PAXBANK_TOKEN"))

	// The period of a turnover must begin on a quarter of an hour.
	now = time.Now().Truncate(time.Hour).UnixMilli()
)

func must[T any](answer T, _ *http.Response, err error) T {
	var failure *paxbank.GenericOpenAPIError
	if errors.As(err, &failure) {
		log.Panicf("%s: %s", err, failure.Body())
	} else if err != nil {
		log.Panic(err)
	}
	return answer
}

// acrossRestart repeats a change of the members, whose answer is lost when the nodes restart.
func acrossRestart(change func() (*paxbank.Changed, *http.Response, error)) *paxbank.Changed {
	end := time.Now().Add(time.Minute)
	for {
		changed, response, err := change()
		isRestarting := response == nil || response.StatusCode == http.StatusServiceUnavailable
		if !isRestarting || time.Now().After(end) {
			return must(changed, response, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func show(name string, result any) {
	fmt.Printf("%s: %v\n", name, result)
}

func changeMembers() {
	api := bank.NodesAPI
	show("replaced", must(api.ReplaceMember(ctx, "C").Execute()).Height > 0)
	show("added", acrossRestart(api.AddMember(ctx, "D").Execute).Height > 0)
	heir := paxbank.Heir{Heir: paxbank.PtrString("A")}
	show("removed", acrossRestart(api.RemoveMember(ctx, "D").Heir(heir).Execute).Height > 0)
	show("heir", *must(api.GetMembers(ctx).Execute()).Members["D"].Heir.Get())
	show("upgraded", must(api.Upgrade(ctx).Execute()).Level > 1)
}

func changeAccounts() {
	api := bank.AccountsAPI
	for _, name := range []string{"ann@A", "card-1@A", "card-2@A"} {
		must(api.OpenAccount(ctx).AccountRequest(paxbank.AccountRequest{Account: &name}).Execute())
	}

	var rule paxbank.RuleRequest
	rule.SetAccounts("card-*")
	rule.SetRestTo("A")
	must(api.SetRule(ctx).RuleRequest(rule).Execute())
	show("rule", must(api.GetRules(ctx).Execute()).Rules[0].Accounts)

	var end paxbank.EndRequest
	end.SetExpiresMs(now + 30*day)
	show("end", must(api.SetEnd(ctx, "card-1@A").EndRequest(end).Execute()).GetOutcome())

	var refill paxbank.RefillRequest
	refill.SetFrom("A")
	refill.SetTotal(5)
	refill.SetEvery("month")
	refill.SetNextMs(now + 2*day)
	show("refill", must(api.SetRefill(ctx, "ann@A").RefillRequest(refill).Execute()).GetOutcome())

	frozen := paxbank.StateRequest{State: paxbank.PtrString("frozen")}
	show("state", must(api.SetState(ctx, "card-1@A").StateRequest(frozen).Execute()).GetState())

	successor := paxbank.SuccessorRequest{To: paxbank.PtrString("card-2@A")}
	show("successor", must(api.ReplaceAccount(ctx, "card-1@A").SuccessorRequest(successor).Execute()).GetOutcome())
}

func pay() {
	api := bank.PaymentsAPI
	payment := paxbank.PaymentRequest{From: []string{"A"}, To: []string{"ann@A"}}
	payment.SetAmount(100)
	payment.SetReference("Müller-1")
	payment.SetMetadata(map[string]*string{"model": paxbank.PtrString("large")})
	id := must(api.MakeTransfer(ctx).PaymentRequest(payment).Wait("settled").Execute()).GetId()
	show("outcome", must(api.GetTransfer(ctx, id).Execute()).GetAmount())
	show("found", must(api.FindTransfers(ctx).Reference("Müller-1").Execute()).Payments[0].GetReference())
	show("too late to cancel", must(api.CancelTransfer(ctx, id).Payer(paxbank.Payer{From: payment.From}).Execute()).GetOutcome())

	row := paxbank.BatchPayment{From: []string{"ann@A"}, To: []string{"B"}}
	row.SetAmount(7)
	batch := paxbank.PaymentsRequest{Transfers: []paxbank.BatchPayment{row}}
	batch.SetReference("day")
	show("batch", must(api.MakeTransfers(ctx).PaymentsRequest(batch).Execute()).Outcomes[0].GetAmount())

	refund := paxbank.RefundRequest{Of: &id}
	refund.SetAmount(10)
	refund.SetReference("back")
	show("refund", must(api.RefundPayment(ctx).RefundRequest(refund).Execute()).GetAmount())
}

func hold() {
	api := bank.HoldsAPI
	request := paxbank.HoldRequest{From: []string{"ann@A"}, To: paxbank.PtrString("B")}
	request.SetAmount(20)
	request.SetReference("first")
	first := must(api.HoldMoney(ctx).HoldRequest(request).Execute()).GetId()
	request.SetReference("second")
	second := must(api.HoldMoney(ctx).HoldRequest(request).Execute()).GetId()
	show("released", must(api.ReleaseHold(ctx, first).Execute()).GetOutcome())

	var larger paxbank.ReplacementRequest
	larger.SetAmount(30)
	third := must(api.ReplaceHold(ctx, second).ReplacementRequest(larger).Execute()).GetId()
	show("held", must(api.GetHolds(ctx, "ann@A").Execute()).Holds[0].Amount)

	var charge paxbank.ChargeRequest
	charge.SetAmount(3)
	show("charged", must(api.ChargeHold(ctx, third).ChargeRequest(charge).Execute()).GetKept())
}

func readChain() {
	api := bank.ChainAPI
	supply := paxbank.SupplyRequest{Account: paxbank.PtrString("A")}
	supply.SetTotal(400_000_000_000_000_000)
	show("supply", must(api.Supply(ctx).SupplyRequest(supply).Execute()).Total)

	height := must(api.Settle(ctx).Execute()).Height
	show("block", must(api.GetBlock(ctx, height).Execute()).Height == height)
	show("blocks", len(must(api.GetBlocks(ctx).Execute()).Blocks) > 1)
	show("log", must(api.GetLog(ctx, "A").Execute()).Node)
}

func readAccounts() {
	api := bank.AccountsAPI
	show("balance", must(api.GetBalance(ctx, "ann@A").Execute()).GetAvailable())
	show("accounts", len(must(api.ListAccounts(ctx).Prefix("card-").Execute()).Accounts))
	show("debts", len(must(api.GetDebts(ctx, "ann@A").Execute()).Debts))
	show("entries", must(api.GetStatement(ctx, "ann@A").Execute()).GetSettled())
	show("statement", must(api.GetWholeStatement(ctx, "ann@A").Execute()).GetSettled())
	show("statement.csv", strings.Contains(must(api.DownloadStatement(ctx, "ann@A").Execute()), "balance"))
	show("report", len(must(api.GetReport(ctx).FromMs(now-day).ToMs(now+day).Execute()).Totals))

	show("accounts.csv", strings.Contains(must(api.DownloadAccounts(ctx).Execute()), "ann@A"))
	show("report.csv", strings.Contains(must(api.DownloadReport(ctx).FromMs(now-day).ToMs(now+day).Execute()), "ann@A"))
	for _, format := range []string{"csv", "hledger"} {
		journal := must(api.DownloadJournal(ctx).FromMs(now - day).ToMs(now + day).Format(format).Execute())
		show("journal."+format, strings.Contains(journal, "Müller-1"))
	}
}

func readPayments() {
	api := bank.PaymentsAPI
	show("payments", must(api.ListPayments(ctx).Reference("back").Execute()).Payments[0].Amount)
	show("totals", must(api.GetPaymentTotals(ctx).GroupBy("model").Metadata([]string{"model=large"}).Execute()).Lines[0].Net)
	show("turnover", must(api.GetTurnover(ctx).FromMs(now - day).ToMs(now + day).Account("B").Execute()).Totals[0].Amount)
	show("payments.csv", strings.Contains(must(api.DownloadPayments(ctx).Execute()), "Müller-1"))
}

func readNodes() {
	api := bank.NodesAPI
	show("status", must(api.GetStatus(ctx).Execute()).Nodes["A"].State)
	show("rights", must(api.GetRights(ctx).Execute()).GetClient())
	show("messages", len(must(api.GetMessages(ctx, "A").Execute()).Messages) > 0)
	show("document", must(api.GetDocument(ctx).Execute())["paths"] != nil)

	monitor := bank.MonitoringAPI
	show("live", strings.TrimSpace(must(monitor.GetLivez(ctx).Execute())))
	show("ready", strings.TrimSpace(must(monitor.GetReadyz(ctx).Execute())))
	show("caught up", strings.TrimSpace(must(monitor.GetCaughtUp(ctx).Execute())))
	show("caught up or alone", strings.TrimSpace(must(monitor.GetCaughtUpOrAlone(ctx).Execute())))
	show("metrics", strings.Contains(must(monitor.GetMetrics(ctx).Execute()), "paxbank_state"))
}

func main() {
	config := paxbank.NewConfiguration()
	config.Servers = paxbank.ServerConfigurations{{URL: os.Getenv("PAXBANK_URL")}}
	bank = paxbank.NewAPIClient(config)

	changeMembers()
	changeAccounts()
	pay()
	hold()
	readChain()
	readAccounts()
	readPayments()
	readNodes()

	// This comes last, because the nodes restart.
	voters := paxbank.VotersRequest{Voters: []string{"A", "B", "C"}}
	show("voters", acrossRestart(bank.NodesAPI.NameVoters(ctx).VotersRequest(voters).Execute).Height > 0)
}
