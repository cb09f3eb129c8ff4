<?php

/** Calls the routes that the example leaves out. Its arguments are ORDER PAYEE PAYER. */

declare(strict_types=1);

use Paxbank\Api\AccountsApi;
use Paxbank\Api\HoldsApi;
use Paxbank\Api\PaymentsApi;
use Paxbank\ApiException;
use Paxbank\Configuration;
use Paxbank\Model\BatchPayment;
use Paxbank\Model\HoldRequest;
use Paxbank\Model\PaymentRequest;
use Paxbank\Model\PaymentsRequest;
use Paxbank\Model\RefundRequest;
use Paxbank\Model\ReplacementRequest;

require __DIR__ . '/../vendor/autoload.php';

[, $order, $payee, $payer] = $argv;
$config = (new Configuration())->setHost(getenv('PAXBANK_URL'))->setAccessToken(getenv('PAXBANK_TOKEN'));
$payments = new PaymentsApi(config: $config);

$accounts = ['from' => [$payer], 'to' => [$payee]];
$tagged = new BatchPayment($accounts + ['amount' => 7, 'metadata' => ['model' => 'a=b, c&d', 'order' => $order]]);
$plain = new BatchPayment($accounts + ['amount' => 9, 'metadata' => []]);
$batch = new PaymentsRequest(['transfers' => [$tagged, $plain], 'reference' => $order]);
$paid = $payments->makeTransfers($batch, wait: 'settled', give_up: false);

foreach ($payments->listPayments(metadata: ['model=a=b, c&d', "order=$order"])->getPayments() as $payment) {
    echo "filtered: {$payment->getAmount()}\n";
}

$refund = ['of' => $paid->getOutcomes()[0]->getId(), 'reference' => $order];
try {
    $payments->refundPayment(new RefundRequest($refund + ['amount' => 0]));
} catch (ApiException $e) {
    echo "refund of 0: {$e->getCode()}\n";
}
echo "refunded: {$payments->refundPayment(new RefundRequest($refund), wait: 'settled')->getAmount()}\n";

$holds = new HoldsApi(config: $config);
$terms = ['from' => [$payer], 'to' => $payee, 'amount' => 30];
$hold = $holds->holdMoney(new HoldRequest($terms + ['reference' => "$order-room"]));
echo "released: {$holds->releaseHold($hold->getId())->getOutcome()}\n";

$hold = $holds->holdMoney(new HoldRequest($terms + ['reference' => "$order-stay"]));
$hold = $holds->replaceHold($hold->getId(), new ReplacementRequest(['reference' => "$order-longer"]));
echo "charged: {$payments->makeTransfer(new PaymentRequest(['from_hold' => $hold->getId()]))->getAmount()}\n";

$balance = (new AccountsApi(config: $config))->getBalance($payer);
echo "available: {$balance->getAvailable()}\n";

$table = $payments->downloadPayments(payer: $payer, amount: 9);
echo 'rows: ', substr_count($table, $payee), "\n";
