// Takes a payment, a refusal, and a hold with its charge, through a generated client.
//
//     dotnet run ORDER PRICE PAYEE PAYER...
//
// docs/guides/languages.md shows how to generate the namespace Paxbank.

#nullable enable

using System.Security.Cryptography.X509Certificates;
using System.Text;
using Newtonsoft.Json;
using Paxbank.Api;
using Paxbank.Client;
using Paxbank.Model;

// The program is a till of this site, which therefore decides every attempt. The site must not change while an
// order is unfinished, because two sites could each pay that order.
const string Site = "A";

if (args is not [var order, var priceText, var payee, _, ..] || !long.TryParse(priceText, out var price))
{
    Console.Error.WriteLine("usage: Pay ORDER PRICE PAYEE PAYER...");
    return 1;
}
List<string> payers = [.. args[3..]];

using var http = Connect(Environment.GetEnvironmentVariable("PAXBANK_CA"));
var config = new Configuration
{
    BasePath = Environment.GetEnvironmentVariable("PAXBANK_URL")?.TrimEnd('/') ?? "http://127.0.0.1:8080",
    AccessToken = Environment.GetEnvironmentVariable("PAXBANK_TOKEN") ?? "",
};
using var payments = new PaymentsApi(http, config);
using var holds = new HoldsApi(http, config);

foreach (var (reference, amount) in new[] { ($"{order}-book", price), ($"{order}-yacht", 1_000_000_000_000) })
{
    await TakeAsync(reference, id => payments.MakeTransferWithHttpInfoAsync(
        new PaymentRequest(from: payers, to: [payee], amount: amount, reference: reference, id: id)));
}

var held = await TakeAsync($"{order}-room", id => holds.HoldMoneyWithHttpInfoAsync(
    new HoldRequest(from: payers, to: payee, amount: price, reference: $"{order}-room", id: id)));

// If an earlier run has charged the hold, the same charge returns its first answer.
if (held.VarOutcome == "approved" && !IsReleased(held))
{
    await TakeAsync($"{order}-bill", id => holds.ChargeHoldWithHttpInfoAsync(
        held.Id, new ChargeRequest(amount: (price + 1) / 2, reference: $"{order}-bill", id: id)));
}
return 0;

// Sends an order for up to a minute, and returns the step that is left to you, with the last answer.
// The step is "final" if the order is approved or refused. After "repeat" or "person", the order may be paid.
static async Task<(string Step, Outcome Answer)> PayAsync(string key, Sender send)
{
    var id = StoredId(key);
    var end = DateTime.UtcNow.AddMinutes(1);
    while (true)
    {
        var (status, answer) = await AttemptAsync(send, id);
        switch (NextStep(status, answer))
        {
            case "final":
                return ("final", answer);
            case "new_id":
                id = StoreNewId(key);
                break;
            case "repeat" or "other_node":
                break;
            default: // "person", or a step of a later release
                return ("person", answer);
        }

        if (DateTime.UtcNow > end)
        {
            return ("repeat", answer);
        }
        await Task.Delay(200);
    }
}

// Returns the status and the body of one attempt. The body is empty if no node has answered.
static async Task<(int Status, Outcome Answer)> AttemptAsync(Sender send, string id)
{
    try
    {
        var response = await send(id);
        return ((int)response.StatusCode, response.Data ?? new Outcome());
    }
    catch (ApiException e)
    {
        // The client throws for 409 and 504, but their bodies are answers too.
        return (e.ErrorCode, Parse(e.ErrorContent as string) ?? new Outcome());
    }
    catch (Exception e) when (e is HttpRequestException or TaskCanceledException or InvalidOperationException)
    {
        // .NET throws the last of these for an error page whose character set it does not know.
        Console.Error.WriteLine($"no answer: {e.GetBaseException().Message}");
        return (0, new Outcome());
    }
}

static Outcome? Parse(string? body)
{
    try
    {
        return JsonConvert.DeserializeObject<Outcome>(body ?? "");
    }
    catch (JsonException)
    {
        return null;
    }
}

// Reads an answer. Only an approval or a refusal ends an order, because an earlier attempt may have paid, even one
// that the HTTP library made without telling you.
static string NextStep(int status, Outcome answer) => (answer.VarOutcome, answer.NextStep) switch
{
    ("approved" or "refused", var step) => step ?? "final",
    (_, "final") => "person",
    (_, "new_id") => "repeat",
    (_, string step) => step,
    _ => status is >= 300 and < 500 and not (408 or 409 or 429) ? "person" : "repeat",
};

// Returns the id of an order. Its file stands in for a column of your table of orders.
static string StoredId(string key) => File.Exists(IdFile(key)) ? File.ReadAllText(IdFile(key)) : StoreNewId(key);

// Gives an order a version 7 UUID, and stores it before it is sent.
static string StoreNewId(string key)
{
    var id = Guid.CreateVersion7().ToString();
    Directory.CreateDirectory("orders");
    File.WriteAllText(IdFile(key), id);
    return id;
}

static string IdFile(string key) => Path.Combine("orders", Uri.EscapeDataString(key));

static HttpClient Connect(string? ca)
{
    // The error page of a proxy may be in a code page, such as windows-1252.
    Encoding.RegisterProvider(CodePagesEncodingProvider.Instance);

    var handler = new SocketsHttpHandler();
    if (ca is not null)
    {
        handler.SslOptions.CertificateChainPolicy = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
        };

        // The file has two certificates while the CA is being replaced.
        handler.SslOptions.CertificateChainPolicy.CustomTrustStore.ImportFromPemFile(ca);
    }

    // The node decides within 10 seconds, and its answer can take 5 more.
    var http = new HttpClient(handler) { Timeout = TimeSpan.FromSeconds(15) };
    http.DefaultRequestHeaders.Add("Paxbank-Till", Site);
    return http;
}

// Returns true if a hold has ended without a charge, which the retry of an approved hold can reveal.
static bool IsReleased(Outcome hold) => hold.HoldState == "ended" && hold.MayBeCharged != true;

// Completes an order and prints its result. Ends the program if the order is still in doubt.
static async Task<Outcome> TakeAsync(string key, Sender send)
{
    var (step, answer) = await PayAsync(key, send);
    var why = answer.Reason?.Message ?? answer.Error?.Message;

    switch (step, answer)
    {
        case ("person", _):
            Console.Error.WriteLine($"{key}: needs a person, and may be paid. {why}");
            Environment.Exit(1);
            break;
        case ("final", { VarOutcome: "refused" }):
            Console.WriteLine($"{key}: declined. {why}");
            break;
        case ("final", _) when IsReleased(answer):
            Console.WriteLine($"{key}: released");
            break;
        case ("final", { Hold: long hold }):
            Console.WriteLine($"{key}: held {hold}");
            break;
        case ("final", { Kept: long kept }):
            // Deliver goods only for Kept, because the retry of a refunded payment is still approved.
            Console.WriteLine($"{key}: paid {kept}");
            break;
        default:
            Console.Error.WriteLine($"{key}: may be paid. Run the program again.");
            Environment.Exit(1);
            break;
    }
    return answer;
}

// Makes one attempt of an order, with the given id.
internal delegate Task<ApiResponse<Outcome>> Sender(string id);
