<?php

/**
 * Takes a payment, a refusal, and a hold with its charge, through a generated client.
 *
 *     php pay.php ORDER PRICE PAYEE PAYER...
 *
 * docs/guides/languages.md shows how to generate the namespace Paxbank.
 */

declare(strict_types=1);

use GuzzleHttp\Client;
use Paxbank\Api\HoldsApi;
use Paxbank\Api\PaymentsApi;
use Paxbank\ApiException;
use Paxbank\Configuration;
use Paxbank\Model\ChargeRequest;
use Paxbank\Model\HoldRequest;
use Paxbank\Model\Outcome;
use Paxbank\Model\PaymentRequest;
use Paxbank\ObjectSerializer;

require __DIR__ . '/vendor/autoload.php';

// The program is a till of this site, which therefore decides every attempt. The site must not change while an
// order is unfinished, because two sites could each pay that order.
const SITE = 'A';

/**
 * Sends an order for up to a minute, and returns the step that is left to you, with the last answer.
 * The step is 'final' if the order is approved or refused. After 'repeat' or 'person', the order may be paid.
 *
 * @param callable(string): ?Outcome $send Makes one attempt, with the given id.
 * @return array{string, Outcome}
 */
function pay(string $key, callable $send): array
{
    $id = storedId($key);
    $end = time() + 60;
    while (true) {
        [$status, $answer] = attempt($send, $id);
        switch (nextStep($status, $answer)) {
            case 'final':
                return ['final', $answer];
            case 'new_id':
                $id = storeNewId($key);
                break;
            case 'repeat':
            case 'other_node':
                break;
            default: // 'person', or a step of a later release
                return ['person', $answer];
        }

        if (time() > $end) {
            return ['repeat', $answer];
        }
        usleep(200_000);
    }
}

/**
 * Returns the status and the body of one attempt. The body is empty if no node has answered.
 *
 * @return array{int, Outcome}
 */
function attempt(callable $send, string $id): array
{
    try {
        return [200, $send($id) ?? new Outcome()];
    } catch (ApiException $e) {
        if ($e->getCode() === 0) {
            error_log("no answer: {$e->getMessage()}");
        }
        // The client throws for 409 and 504, but their bodies are answers too.
        $answer = ObjectSerializer::deserialize($e->getResponseBody(), Outcome::class);
        return [$e->getCode(), $answer ?? new Outcome()];
    }
}

/**
 * Reads an answer. Only an approval or a refusal ends an order, because an earlier attempt may have paid, even one
 * that curl made without telling you.
 */
function nextStep(int $status, Outcome $answer): string
{
    $step = $answer->getNextStep();
    if (in_array($answer->getOutcome(), ['approved', 'refused'], true)) {
        return $step ?? 'final';
    }

    $isRejected = $status >= 300 && $status < 500 && !in_array($status, [408, 409, 429], true);
    return match ($step) {
        null => $isRejected ? 'person' : 'repeat',
        'final' => 'person',
        'new_id' => 'repeat',
        default => $step,
    };
}

/** Returns the id of an order. Its file stands in for a column of your table of orders. */
function storedId(string $key): string
{
    $file = 'orders/' . rawurlencode($key);
    if (!is_file($file)) {
        return storeNewId($key);
    }
    return file_get_contents($file) ?: throw new RuntimeException("Cannot read the id of $key.");
}

/** Gives an order a version 7 UUID, and stores it before it is sent. */
function storeNewId(string $key): string
{
    $now = (int) (microtime(true) * 1000);
    $random = [random_int(0, 0xfff), random_int(0, 0xfff), random_int(0, 0xffffffffffff)];
    $id = sprintf('%08x-%04x-7%03x-8%03x-%012x', $now >> 16, $now & 0xffff, ...$random);

    if (!is_dir('orders')) {
        mkdir('orders');
    }
    if (file_put_contents('orders/' . rawurlencode($key), $id) === false) {
        throw new RuntimeException("Cannot store the id of $key.");
    }
    return $id;
}

/** Returns true if a hold has ended without a charge, which the retry of an approved hold can reveal. */
function isReleased(Outcome $hold): bool
{
    return $hold->getHoldState() === 'ended' && !$hold->getMayBeCharged();
}

/** Completes an order and prints its result. Ends the program if the order is still in doubt. */
function take(string $key, callable $send): Outcome
{
    [$step, $answer] = pay($key, $send);
    $why = $answer->getReason()?->getMessage() ?? $answer->getError()?->getMessage();

    if ($step === 'person') {
        error_log("$key: needs a person, and may be paid. $why");
        exit(1);
    } elseif ($step === 'final' && $answer->getOutcome() === 'refused') {
        echo "$key: declined. $why\n";
    } elseif ($step === 'final' && isReleased($answer)) {
        echo "$key: released\n";
    } elseif ($step === 'final' && $answer->getHold() !== null) {
        echo "$key: held {$answer->getHold()}\n";
    } elseif ($step === 'final' && $answer->getKept() !== null) {
        // Deliver goods only for kept, because the retry of a refunded payment is still approved.
        echo "$key: paid {$answer->getKept()}\n";
    } else {
        error_log("$key: may be paid. Run the program again.");
        exit(1);
    }
    return $answer;
}

if ($argc < 5 || !ctype_digit($argv[2])) {
    error_log('usage: php pay.php ORDER PRICE PAYEE PAYER...');
    exit(1);
}
[$order, $price, $payee, $payers] = [$argv[1], (int) $argv[2], $argv[3], array_slice($argv, 4)];

// The node decides within 10 seconds, and its answer can take 5 more.
$http = new Client(['timeout' => 15, 'verify' => getenv('PAXBANK_CA') ?: true, 'headers' => ['Paxbank-Till' => SITE]]);
$config = (new Configuration())
    ->setHost(rtrim(getenv('PAXBANK_URL') ?: 'http://127.0.0.1:8080', '/'))
    ->setAccessToken(getenv('PAXBANK_TOKEN') ?: '');
$payments = new PaymentsApi($http, $config);
$holds = new HoldsApi($http, $config);

foreach (["$order-book" => $price, "$order-yacht" => 1_000_000_000_000] as $reference => $amount) {
    $payment = new PaymentRequest(
        ['from' => $payers, 'to' => [$payee], 'amount' => $amount, 'reference' => $reference],
    );
    take($reference, fn (string $id) => $payments->makeTransfer($payment->setId($id)));
}

$room = new HoldRequest(['from' => $payers, 'to' => $payee, 'amount' => $price, 'reference' => "$order-room"]);
$held = take("$order-room", fn (string $id) => $holds->holdMoney($room->setId($id)));

// If an earlier run has charged the hold, the same charge returns its first answer.
if ($held->getOutcome() === 'approved' && !isReleased($held)) {
    $bill = new ChargeRequest(['amount' => intdiv($price + 1, 2), 'reference' => "$order-bill"]);
    take("$order-bill", fn (string $id) => $holds->chargeHold($held->getId(), $bill->setId($id)));
}
