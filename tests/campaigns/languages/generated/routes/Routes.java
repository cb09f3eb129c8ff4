import java.util.List;
import java.util.Map;
import paxbank.ApiException;
import paxbank.api.AccountsApi;
import paxbank.api.HoldsApi;
import paxbank.api.PaymentsApi;
import paxbank.model.BatchPayment;
import paxbank.model.HoldRequest;
import paxbank.model.PaymentRequest;
import paxbank.model.PaymentsRequest;
import paxbank.model.RefundRequest;
import paxbank.model.ReplacementRequest;

/** Calls the routes that the example leaves out. */
public final class Routes {
  private Routes() {}

  /** Takes the arguments ORDER PAYEE PAYER. */
  public static void main(String[] args) throws Exception {
    var client = Pay.connect();
    var payments = new PaymentsApi(client);

    var tagged = new BatchPayment().from(List.of(args[2])).to(List.of(args[1])).amount(7L);
    tagged.metadata(Map.of("model", "a=b, c&d", "order", args[0]));
    var plain = new BatchPayment().from(List.of(args[2])).to(List.of(args[1])).amount(9L);
    plain.metadata(Map.of());
    var batch = new PaymentsRequest().transfers(List.of(tagged, plain)).reference(args[0]);
    var paid = payments.makeTransfers(batch, "settled", null, null, null, false, null);

    var filter = List.of("model=a=b, c&d", "order=" + args[0]);
    var found = payments.listPayments(null, null, null, null, null, null, null, null, null, null,
        null, null, null, null, null, null, filter);
    found.getPayments().forEach(payment -> System.out.println("filtered: " + payment.getAmount()));

    var refund = new RefundRequest().of(paid.getOutcomes().get(0).getId()).reference(args[0]);
    try {
      payments.refundPayment(refund.amount(0L), null, null, null, null, null, null);
    } catch (ApiException e) {
      System.out.println("refund of 0: " + e.getCode());
    }
    var rest = payments.refundPayment(refund.amount(null), "settled", null, null, null, null, null);
    System.out.println("refunded: " + rest.getAmount());

    var holds = new HoldsApi(client);
    var hold = new HoldRequest().from(List.of(args[2])).to(args[1]).amount(30L);
    hold.reference(args[0] + "-room");
    var id = holds.holdMoney(hold, null, null, null, null, null, null).getId();
    System.out.println("released: " + holds.releaseHold(id, null, null, null, null).getOutcome());

    hold.reference(args[0] + "-stay");
    id = holds.holdMoney(hold, null, null, null, null, null, null).getId();
    var same = new ReplacementRequest();
    id = holds.replaceHold(id, same, null, null, null, null, null, null).getId();
    var bill = new PaymentRequest().fromHold(id);
    var charged = payments.makeTransfer(bill, null, null, null, null, null, null);
    System.out.println("charged: " + charged.getAmount());

    var balance = new AccountsApi(client).getBalance(args[2], null, null, null);
    System.out.println("available: " + balance.getAvailable());

    var table = payments.downloadPayments(null, null, null, args[2], null, null, null, 9L, null,
        null, null, null, null, null, null, null, null, null);
    System.out.println("rows: " + table.lines().filter(row -> row.contains(args[1])).count());
  }
}
