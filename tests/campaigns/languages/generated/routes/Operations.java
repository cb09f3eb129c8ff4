import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import paxbank.ApiClient;
import paxbank.ApiException;
import paxbank.api.AccountsApi;
import paxbank.api.ChainApi;
import paxbank.api.HoldsApi;
import paxbank.api.MonitoringApi;
import paxbank.api.NodesApi;
import paxbank.api.PaymentsApi;
import paxbank.model.AccountRequest;
import paxbank.model.BatchPayment;
import paxbank.model.Changed;
import paxbank.model.ChargeRequest;
import paxbank.model.EndRequest;
import paxbank.model.Heir;
import paxbank.model.HoldRequest;
import paxbank.model.Payer;
import paxbank.model.PaymentRequest;
import paxbank.model.PaymentsRequest;
import paxbank.model.RefillRequest;
import paxbank.model.RefundRequest;
import paxbank.model.ReplacementRequest;
import paxbank.model.RuleRequest;
import paxbank.model.StateRequest;
import paxbank.model.SuccessorRequest;
import paxbank.model.SupplyRequest;
import paxbank.model.VotersRequest;

/**
 * Calls every operation of the simple document but the streams, at a new cluster, and prints a
 * result of each. Node C has lost its store, and node D wants to join.
 */
public final class Operations {
  private static final long DAY = 24 * 60 * 60 * 1000;
  // The period of a turnover must begin on a quarter of an hour.
  private static final long NOW = Instant.now().truncatedTo(ChronoUnit.HOURS).toEpochMilli();
  private static final long FROM = NOW - DAY;
  private static final long TO = NOW + DAY;
  private static final ApiClient CLIENT = new ApiClient();

  private Operations() {}

  private static void show(String name, Object result) {
    System.out.println(name + ": " + result);
  }

  /** Repeats a change of the members, whose answer is lost when the nodes restart. */
  private static Changed acrossRestart(Callable<Changed> change) throws Exception {
    var end = Instant.now().plusSeconds(60);
    while (true) {
      try {
        return change.call();
      } catch (ApiException e) {
        boolean isRestarting = e.getCode() == 0 || e.getCode() == 503;
        if (!isRestarting || Instant.now().isAfter(end)) {
          throw e;
        }
      }
      Thread.sleep(100);
    }
  }

  private static void changeMembers() throws Exception {
    var api = new NodesApi(CLIENT);
    show("replaced", api.replaceMember("C", null).getHeight() > 0);
    show("added", acrossRestart(() -> api.addMember("D", null)).getHeight() > 0);
    var heir = new Heir().heir("A");
    show("removed", acrossRestart(() -> api.removeMember("D", heir, null)).getHeight() > 0);
    show("heir", api.getMembers(null).getMembers().get("D").getHeir());
    show("upgraded", api.upgrade(null, null).getLevel() > 1);
  }

  private static void changeAccounts() throws ApiException {
    var api = new AccountsApi(CLIENT);
    for (var name : List.of("ann@A", "card-1@A", "card-2@A")) {
      api.openAccount(new AccountRequest().account(name), null, null, null, null);
    }

    api.setRule(new RuleRequest().accounts("card-*").restTo("A"), null);
    show("rule", api.getRules(null).getRules().get(0).getAccounts());

    var end = new EndRequest().expiresMs(NOW + 30 * DAY);
    show("end", api.setEnd("card-1@A", end, null, null, null, null).getOutcome());

    var refill = new RefillRequest().from("A").total(5L).every("month").nextMs(NOW + 2 * DAY);
    show("refill", api.setRefill("ann@A", refill, null, null, null, null).getOutcome());

    var frozen = new StateRequest().state("frozen");
    show("state", api.setState("card-1@A", frozen, null, null, null, null).getState());

    var next = new SuccessorRequest().to("card-2@A");
    show("successor", api.replaceAccount("card-1@A", next, null, null, null, null).getOutcome());
  }

  private static void pay() throws ApiException {
    var api = new PaymentsApi(CLIENT);
    var payment = new PaymentRequest().from(List.of("A")).to(List.of("ann@A")).amount(100L);
    payment.reference("Müller-1").metadata(Map.of("model", "large"));
    var id = api.makeTransfer(payment, "settled", null, null, null, null, null).getId();
    show("outcome", api.getTransfer(id, null, null, null, null).getAmount());
    var found = api.findTransfers("Müller-1", null, null, null);
    show("found", found.getPayments().get(0).getReference());
    var payer = new Payer().from(payment.getFrom());
    show("too late to cancel", api.cancelTransfer(id, payer, null, null).getOutcome());

    var row = new BatchPayment().from(List.of("ann@A")).to(List.of("B")).amount(7L);
    var batch = new PaymentsRequest().transfers(List.of(row)).reference("day");
    var paid = api.makeTransfers(batch, null, null, null, null, null, null);
    show("batch", paid.getOutcomes().get(0).getAmount());

    var refund = new RefundRequest().of(id).amount(10L).reference("back");
    show("refund", api.refundPayment(refund, null, null, null, null, null, null).getAmount());
  }

  private static void hold() throws ApiException {
    var api = new HoldsApi(CLIENT);
    var request = new HoldRequest().from(List.of("ann@A")).to("B").amount(20L);
    request.reference("first");
    var first = api.holdMoney(request, null, null, null, null, null, null).getId();
    request.reference("second");
    var second = api.holdMoney(request, null, null, null, null, null, null).getId();
    show("released", api.releaseHold(first, null, null, null, null).getOutcome());

    var larger = new ReplacementRequest().amount(30L);
    var third = api.replaceHold(second, larger, null, null, null, null, null, null).getId();
    show("held", api.getHolds("ann@A", null, null, null, null).getHolds().get(0).getAmount());

    var charge = new ChargeRequest().amount(3L);
    show("charged", api.chargeHold(third, charge, null, null, null, null, null, null).getKept());
  }

  private static void readChain() throws ApiException {
    var api = new ChainApi(CLIENT);
    var supply = new SupplyRequest().account("A").total(400_000_000_000_000_000L);
    show("supply", api.supply(supply, null).getTotal());

    long height = api.settle(null).getHeight();
    show("block", api.getBlock(height, null).getHeight() == height);
    show("blocks", api.getBlocks(null, null).getBlocks().size() > 1);
    show("log", api.getLog("A", null, null).getNode());
  }

  private static void readAccounts() throws ApiException {
    var api = new AccountsApi(CLIENT);
    show("balance", api.getBalance("ann@A", null, null, null).getAvailable());
    var cards = api.listAccounts("card-", null, null, null, null, null, null, null, null);
    show("accounts", cards.getAccounts().size());
    show("debts", api.getDebts("ann@A", null, null, null, null).getDebts().size());
    var entries = api.getStatement("ann@A", null, null, null, null, null, null, null);
    show("entries", entries.getSettled());
    var statement = api.getWholeStatement("ann@A", null, null, null, null, null, null, null);
    show("statement", statement.getSettled());
    var history = api.downloadStatement("ann@A", null, null, null, null, null, null, null, null);
    show("statement.csv", history.contains("balance"));
    show("report", api.getReport(FROM, TO, null, null, null, null, null, null).getTotals().size());

    var accounts = api.downloadAccounts(null, null, null, null, null, null, null, null);
    show("accounts.csv", accounts.contains("ann@A"));
    var report = api.downloadReport(FROM, TO, null, null, null, null, null, null, null, null);
    show("report.csv", report.contains("ann@A"));
    for (var format : List.of("csv", "hledger")) {
      var journal = api.downloadJournal(FROM, TO, format, null, null, null, null, null, null);
      show("journal." + format, journal.contains("Müller-1"));
    }
  }

  private static void readPayments() throws ApiException {
    var api = new PaymentsApi(CLIENT);
    var refunds = api.listPayments(null, null, null, null, null, "back", null, null, null, null,
        null, null, null, null, null, null, null);
    show("payments", refunds.getPayments().get(0).getAmount());

    var totals = api.getPaymentTotals("model", null, null, null, null, null, null, null, null, null,
        null, null, null, null, null, List.of("model=large"));
    show("totals", totals.getLines().get(0).getNet());

    var turnover = api.getTurnover(FROM, TO, null, null, "B", null, null, null, null);
    show("turnover", turnover.getTotals().get(0).getAmount());

    var table = api.downloadPayments(null, null, null, null, null, null, null, null, null, null,
        null, null, null, null, null, null, null, null);
    show("payments.csv", table.contains("Müller-1"));
  }

  private static void readNodes() throws ApiException {
    var api = new NodesApi(CLIENT);
    show("status", api.getStatus().getNodes().get("A").getState());
    show("rights", api.getRights().getClient());
    show("messages", !api.getMessages("A", null, null).getMessages().isEmpty());
    show("document", ((Map<?, ?>) api.getDocument()).containsKey("paths"));

    var monitor = new MonitoringApi(CLIENT);
    show("live", monitor.getLivez().strip());
    show("ready", monitor.getReadyz().strip());
    show("caught up", monitor.getCaughtUp().strip());
    show("caught up or alone", monitor.getCaughtUpOrAlone().strip());
    show("metrics", monitor.getMetrics().contains("paxbank_state"));
  }

  /** Takes no arguments. */
  public static void main(String[] args) throws Exception {
    var token = "Bearer " + System.getenv("PAXBANK_TOKEN");
    CLIENT.updateBaseUri(System.getenv("PAXBANK_URL"));
    CLIENT.setRequestInterceptor(request -> request.header("Authorization", token));

    changeMembers();
    changeAccounts();
    pay();
    hold();
    readChain();
    readAccounts();
    readPayments();
    readNodes();

    // This comes last, because the nodes restart.
    var voters = new VotersRequest().voters(List.of("A", "B", "C"));
    var nodes = new NodesApi(CLIENT);
    show("voters", acrossRestart(() -> nodes.nameVoters(voters, null)).getHeight() > 0);
  }
}
