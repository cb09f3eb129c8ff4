// Calls the routes that the example leaves out. Its arguments are ORDER PAYEE PAYER.

using Paxbank.Api;
using Paxbank.Client;
using Paxbank.Model;

var (order, payee, payer) = (args[0], args[1], args[2]);
var config = new Configuration
{
    BasePath = Environment.GetEnvironmentVariable("PAXBANK_URL"),
    AccessToken = Environment.GetEnvironmentVariable("PAXBANK_TOKEN"),
};
using var payments = new PaymentsApi(config);
using var holds = new HoldsApi(config);
using var accounts = new AccountsApi(config);

var tagged = new BatchPayment(from: [payer], to: [payee], amount: 7)
{
    Metadata = new() { ["model"] = "a=b, c&d", ["order"] = order },
};
var plain = new BatchPayment(from: [payer], to: [payee], amount: 9) { Metadata = [] };
var batch = new PaymentsRequest(transfers: [tagged, plain], reference: order);
var paid = payments.MakeTransfers(batch, wait: "settled", giveUp: false);

foreach (var payment in payments.ListPayments(metadata: ["model=a=b, c&d", $"order={order}"]).Payments)
{
    Console.WriteLine($"filtered: {payment.Amount}");
}

var sale = paid.VarOutcomes[0].Id;
try
{
    payments.RefundPayment(new RefundRequest(of: sale, reference: order, amount: 0));
}
catch (ApiException e)
{
    Console.WriteLine($"refund of 0: {e.ErrorCode}");
}
var refund = payments.RefundPayment(new RefundRequest(of: sale, reference: order), wait: "settled");
Console.WriteLine($"refunded: {refund.Amount}");

var hold = holds.HoldMoney(new HoldRequest(from: [payer], to: payee, amount: 30, reference: $"{order}-room"));
Console.WriteLine($"released: {holds.ReleaseHold(hold.Id).VarOutcome}");

hold = holds.HoldMoney(new HoldRequest(from: [payer], to: payee, amount: 30, reference: $"{order}-stay"));
hold = holds.ReplaceHold(hold.Id, new ReplacementRequest());
Console.WriteLine($"charged: {payments.MakeTransfer(new PaymentRequest(fromHold: hold.Id)).Amount}");

Console.WriteLine($"available: {accounts.GetBalance(payer).Available}");

var table = payments.DownloadPayments(payer: payer, amount: 9);
Console.WriteLine($"rows: {table.Split('\n').Count(row => row.Contains(payee))}");
