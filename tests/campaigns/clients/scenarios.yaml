# The scenarios that each client must pass. A step is a call with its arguments, or an action of cluster.py.
# `gather` makes several calls at once, and `deliver` passes a delayed request to the node, and checks its answer.
#
#   expect     fields of the result (default: status paid). `raised` is the class of an error
#   at         the node, whose till makes the call (default: north, with TLS and the token from `paxbank invite`)
#   settings   other settings of the client, with times in seconds
#   save       a name for the id or the cursor of the result. $n is a number that is new in each run of a scenario
#   save_rest  a name for the `rest_hold` of the result
#   requests   how many requests the proxy must get
#   ids        how many different ids these must have (default: at most one for each row)
#   clock_lead seconds by which the proxy's Date header is ahead
#   site_time  makes the proxy send the true time in Paxbank-Time
#   urls       the client's addresses: north, hq, proxy, or a node that is down, hung or untrusted
#   faults     sends the call through a proxy, which applies one fault to each request:
#                drop, hang, truncate   the node gets the request, and its answer is lost in this way
#                drip                   the same, with a response that never ends
#                delay                  the connection breaks, and the request waits for `deliver`
#                replay                 the proxy repeats the node's last answer, and the node gets nothing
#                kill                   the node is killed when the request has been sent, and is restarted
#                {add}                  the node's answer gets these fields
#                {status, body}         the proxy answers, and the node gets nothing

a card is sold, loaded and spent:
  - &sell
    sell_card: {card: card-$n, amount: 1000, reference: $n-sell}
    expect: {status: paid, amount: 1000, repeated: false}
  - sell_card: {card: card-$n, amount: 5, reference: $n-again}
    expect: {status: refused, code: account_exists, insufficient_funds: false}
  - load_card: {card: card-$n, amount: 500, reference: $n-load, note: Grüße, unit: EUR, wait: settled}
    expect: {status: paid, settled: true}
  - pay: {payer: card-$n, payee: sales, amount: 450, reference: $n-1}
    expect:
      status: paid
      amount: 450
      balance: 1050
      parts: []
      accounts: [{account: card-$n@north, side: from, amount: 450, available: 1050, customer: true}, {side: to}]
  - pay: {payer: card-$n, payee: sales, amount: 451, reference: $n-1}
    expect: {status: refused, code: conflict}
  - pay: {payer: card-$n, payee: sales, amount: 1051, reference: $n-2}
    expect: {status: refused, code: insufficient_funds, insufficient_funds: true}
  - balance: {account: card-$n}
    expect: {account: card-$n@north, available: 1050, total: 1050, held: 0, owed: 0}

several payers pay what they have:
  - *sell
  - sell_card: {card: card-b$n, amount: 200, reference: $n-b}
  - pay: {payer: [card-$n, card-b$n], payee: sales, amount: 1500, up_to: true, reference: $n-1}
    expect:
      status: paid
      amount: 1200
      rest: 300
      accounts: [{amount: 1000}, {amount: 200}, {amount: 1200}]
      parts: [{from: card-$n@north, to: sales@north, amount: 1000, balance: 0}, {from: card-b$n@north, amount: 200}]
  - &refund-to-both
    refund: {of: $n-1, amount: 250, up_to: true, reference: $n-2}
    expect: {status: paid, amount: 250}
  - *refund-to-both
  - balance: {account: card-$n}
    expect: {available: 50}

a repeated sale reports its refunds:
  - *sell
  - pay: &sale {payer: card-$n, payee: sales, amount: 400, reference: $n-1}
  - refund: {of: $n-1, amount: 100, reference: $n-2}
  - pay: *sale
    expect: {status: paid, amount: 300, refunded: 100, repeated: true}
  - void: {of: $n-1, reference: $n-3}
    expect: {status: paid, amount: 300}
  - send: {pay: *sale}
    expect: {status: refunded, refunded: 400, amount: null}
  - void: {of: $n-1, reference: $n-4}
    expect: {status: refused, code: refund_too_large}

a hold is adjusted, charged or released:
  - *sell
  - hold: {payer: card-$n, payee: sales, amount: 300, until: $tomorrow, reference: $n-1}
    expect: {status: done, amount: 300}
    save: first
  - adjust_hold: {hold: $first, amount: 600, until: $tomorrow, reference: $n-2}
    expect: {status: done, amount: 600}
    save: raised
  - hold: &second-hold {payer: card-$n, payee: sales, amount: 500, up_to: true, reference: $n-3}
    expect: {status: done, amount: 400, rest: 100}
    save: second
  - holds: {account: card-$n, page_size: 1}
    faults: []
    expect: {items: [{from: card-$n@north}, {to: sales@north}]}
  - charge_hold: {hold: $raised, amount: 550, reference: $n-2}
    expect: {status: paid, amount: 550}
  - release_hold: {hold: $second, reference: $n-3}
    faults: [drop]
    expect: {status: done, repeated: true}
  - hold: *second-hold
    expect: {status: done, hold_state: ended, amount: 0, may_be_charged: true}
  - balance: {account: card-$n}
    expect: {available: 450, held: 0}

a hold is charged in steps:
  - *sell
  - hold: {payer: card-$n, payee: sales, amount: 300, reference: $n-1}
    expect: {status: done, amount: 300}
    save: hold
  - charge_hold: &first-step {hold: $hold, amount: 100, keep: true, reference: $n-1}
    faults: [drop]
    expect: {status: paid, amount: 100, rest_held: 200}
    save_rest: rest
  - charge_hold: {hold: $hold, amount: 50, keep: true, reference: $n-2}
    expect: {status: refused, code: not_held}
  - batch: {rows: [{charge_hold: {hold: $rest, amount: 50, keep: true, reference: $n-2}}]}
    expect: {raised: invalid}
  - charge_hold: {hold: $rest, amount: 50, keep: false, reference: $n-2}
    expect: {status: paid, amount: 50, rest_held: 0}
  - {charge_hold: *first-step, expect: {status: paid, repeated: true, rest_hold: $rest}}
  - balance: {account: card-$n}
    expect: {available: 850, held: 0}

a card is opened, frozen and unfrozen:
  - open_account: {account: card-$n, reference: $n-1, wait: local}
    expect: {status: done}
  - load_card: {card: card-$n, amount: 1000, reference: $n-1}
  - freeze: {account: card-$n, reference: $n-2}
    expect: {status: done, state: frozen, settled: true}
  - pay: *sale
    expect: {status: refused, code: frozen}
  - unfreeze: {account: card-$n@north, reference: $n-3}
    expect: {status: done, state: open, still_frozen: false}
  - pay: *sale
  - open_account: {account: gift-$n, expires: $tomorrow, reference: $n-4}
    at: solo
    expect: {status: refused, code: no_expiry_rule}

a batch has a result for each row:
  - *sell
  - batch:
      rows:
        - pay: *sale
        - pay: &too-much {payer: card-$n, payee: sales, amount: 700, reference: $n-2}
        - pay: {payer: cash@south, payee: sales, amount: 1, reference: $n-3}
    expect: [{status: paid, amount: 400}, {status: refused, insufficient_funds: true}, {status: refused, code: bad_call}]
  - batch: {together: true, rows: [{pay: {<<: *sale, reference: $n-4}}, {pay: *too-much}]}
    expect: [{status: refused, code: together}, {status: refused, insufficient_funds: true}]
  - batch: {wait: settled, rows: [{void: {of: $n-1, reference: $n-5}}, {load_card: {card: card-$n, amount: 1, reference: $n-6}}]}
    faults: [drop]
    expect: [{status: paid, amount: 400, settled: true}, {status: paid, amount: 1}]
  - balance: {account: card-$n}
    expect: {available: 1001}

two holds are charged together:
  - *sell
  - {hold: {<<: *sale, reference: $n-1}, expect: {status: done}, save: first}
  - {hold: {<<: *sale, reference: $n-2}, expect: {status: done}, save: second}
  - batch:
      together: true
      rows:
        - charge_hold: &first-charge {hold: $first, amount: 100, reference: $n-1, metadata: {run: $n}}
        - charge_hold: {hold: $second, amount: 401, reference: $n-2}
    expect: [{status: refused, code: together}, {status: refused, code: more_than_held}]
  - batch: {together: true, rows: [{charge_hold: *first-charge}, {charge_hold: {hold: $second, amount: 50, reference: $n-2}}]}
    faults: [drop]
    expect: [{status: paid, amount: 100, balance: null}, {status: paid, amount: 50}]
  - {charge_hold: *first-charge, expect: {status: paid, amount: 100, repeated: true}}
  - {balance: {account: card-$n}, expect: {available: 850, held: 0}}

a batch repeats only the rows that are undecided:
  - *sell
  - batch: {rows: [{pay: *too-much}, {pay: *sale}]}
    faults: [{status: 200, body: {outcomes: [{outcome: refused, reason: {code: frozen}}, {outcome: not_sent, reason: {code: busy}, next_step: repeat}]}}]
    requests: 2
    expect: [{status: refused}, {status: paid}]
  - balance: {account: card-$n}
    expect: {available: 600}

lists fetch further pages:
  - *sell
  - sell_card: {card: card-$n-b, amount: 2, reference: $n-b}
  - sell_card: {card: card-$n-c, amount: 3, reference: $n-c}
  - pay: *sale
  - pay: {<<: *sale, reference: $n-2 & more, wait: settled}
  - cluster: settle
  - accounts: {prefix: card-$n, page_size: 2}
    faults: [null, drop]
    requests: 3
    expect: {items: [{account: card-$n@north, total: 200}, {total: 2}, {total: 3}]}
  - payments: {account: card-$n, since: "2020-01-01T00:00:00+02:00", before: $tomorrow, page_size: 2}
    expect: {items: [{reference: $n-2 & more}, {amount: 400, from: card-$n@north}, {amount: 1000}]}
  - payments: {payer: card-$n, reference: $n-2 & more}
    expect: {items: [{amount: 400}]}
  - accounts: {prefix: card-$n, page_size: 2, page: ""}
    expect: {items: [{total: 200}, {total: 2}]}
    save: cursor
  - accounts: {prefix: card-$n, page_size: 2, page: $cursor}
    expect: {items: [{total: 3}], next: null}

amounts beyond 2^53 are exact:
  - sell_card: {card: card-$n, source: solo, amount: 9007199254740995, reference: $n-1}
    at: solo
    expect: {status: paid, amount: 9007199254740995}
  - pay: {payer: card-$n, payee: solo, amount: 2, reference: $n-2, wait: settled}
    at: solo
    expect: {status: paid, accounts: [{available: 9007199254740993}, {}]}
  - balance: {account: card-$n}
    at: solo
    expect: {available: 9007199254740993}
  - payments: {payee: card-$n}
    at: solo
    expect: {items: [{amount: 9007199254740995}], incomplete: false}

an offline site keeps selling, and says what it cannot know:
  - *sell
  - sell_card: {card: card-$n, amount: 300, reference: $n-south, wait: settled}
    at: south
  - cluster: settle
  - cluster: disconnect north
  - pay: *sale
    expect: {status: paid, settled: false}
  - pay: {payer: card-$n@south, payee: sales, amount: 300, reference: $n-2}
    expect: {status: refused, code: cut_off, insufficient_funds: false}
  - pay: {payer: card-$n@south, payee: sales, amount: 301, reference: $n-3}
    expect: {status: refused, code: cut_off, insufficient_funds: true}
  - balance: {account: card-$n@south}
    expect: {available: 300, incomplete: true}
  - payments: {account: card-$n, unsettled: true}
    expect: {items: [{amount: 400, unsettled: true}, {amount: 1000}], incomplete: true}
  - pay: {<<: *sale, wait: settled, deadline: 5}
    expect: {status: paid, settled: false}
  - freeze: {account: card-$n, reference: $n-4}
    settings: {timeout: 2}
    urls: [north, proxy]  # A till takes the answer of its own site.
    requests: 0
    expect: {status: done, settled: false, not_heard: [hq, south]}
  - sell_card: {card: card-new$n, amount: 1, reference: $n-5}
  - {freeze: &offline-freeze {account: card-new$n, reference: $n-6, wait: local}, expect: {status: done}}
  - {unfreeze: {<<: *offline-freeze, reference: $n-7}, expect: {status: done}}
  - {freeze: *offline-freeze, expect: {status: refused, code: superseded}}
  - cluster: reconnect north

a lost answer is fetched again, and the card pays once:
  - *sell
  - pay: *sale
    faults:
      - drop
      - truncate
      - {status: 502, body: <h1>Bad Gateway</h1>}
      - {status: 200, body: <h1>Welcome to our Wi-Fi</h1>}
    requests: 5
    expect: {status: paid, amount: 400, repeated: false}
  - pay: {<<: *sale, reference: $n-2}
    faults:
      - {status: 503, body: {error: {code: not_ready, message: Not ready.}}}
      - {status: 504, body: {outcome: unknown, reason: {code: deadline}}}
      - {status: 409, body: {outcome: refused, reason: {code: too_late}}}
    requests: 4
    ids: 2
  - pay: {<<: *sale, amount: 1, reference: $n-3}
    faults: [hang]
    settings: {timeout: 1}
  - &paid-once
    balance: {account: card-$n}
    expect: {available: 199}

a node is killed during a call:
  - *sell
  - pay: {<<: *sale, amount: 801}
    faults: [kill]
    expect: {status: paid, amount: 801}
  - *paid-once

without an answer the result is unknown:
  - *sell
  - pay: *sale
    faults: [hang]
    settings: {deadline: 3}
    expect: {status: unknown, code: timed_out}
  - pay: {<<: *sale, deadline: 3}
    faults: [drip]
    expect: {status: unknown, code: timed_out}
  - pay: *sale
    settings: &nobody {url: "http://127.0.0.1:$unused", deadline: 0.3}
    expect: {status: unknown}
  - balance: {account: card-$n}
    settings: *nobody
    expect: {raised: UnavailableError}

an error after a lost answer does not hide the payment:
  - *sell
  - pay: *sale
    faults: [drop, {status: 401, body: {error: {code: unauthorized, message: Unknown token.}}}]
    requests: 2
    expect: {status: unknown, code: unauthorized}
  - pay: *sale
    faults: [drop, &several {status: 409, body: {outcome: not_sent, reason: {code: several}, next_step: final}}, drop, &not-found {status: 404, body: Not Found}, *not-found]
    expect: {status: unknown}
  - pay: *sale
    faults: [*not-found]
    expect: {status: unknown}
  - pay: *sale
    faults: []
  - pay: *sale
    faults: [*not-found]
    expect: {raised: PaxbankError}

certificate and permission errors are not retried:
  - pay: *sale
    settings: {ca: $folder/other-keys/bank.pem}
    expect: {raised: CertificateError}
  - balance: {account: sales}
    settings: {ca: ""}
    expect: {raised: CertificateError}
  - pay: *sale
    settings: {token: wrong}
    faults: []
    requests: 1
    expect: {raised: AccessError, code: unauthorized}
  - pay: {<<: *sale, payer: cash@south}
    faults: []
    requests: 1
    expect: {raised: AccessError, code: bad_call}
  - balance: {account: card-$n}
    expect: {raised: PaxbankError, code: unknown_account}
  - balance: {account: "../status?"}
    expect: {raised: PaxbankError, code: usage}

invalid calls are not sent:
  - pay: {payer: card-$n, payee: sales, amount: 1}
    <<: &not-sent {faults: [], requests: 0, expect: {raised: invalid}}
  - {pay: {<<: *sale, reference: " \u200b"}, <<: *not-sent}
  - {pay: {<<: *sale, amount: 4.5}, <<: *not-sent}
  - {refund: {of: $n-1, amount: null, reference: $n-2}, <<: *not-sent}
  - {batch: {rows: [{freeze: {account: card-$n, reference: $n-1}}]}, <<: *not-sent}
  - {balance: {account: ..}, <<: *not-sent}
  - {pay: *sale, settings: {token: "two\nlines"}, <<: *not-sent}

a newer node may add fields, codes and outcomes:
  - <<: *sell
    faults: [{add: {fee: {rate: 0.5}, memo: 1, memo_text: one}}]
  - pay: *sale
    faults: [{status: 409, body: {outcome: refused, reason: {code: velocity_limit, message: Too fast., per: hour}}}]
    expect: {status: refused, code: velocity_limit, message: Too fast.}
  - pay: *sale
    faults: [{status: 202, body: {outcome: in_review}}]
    requests: 2

a delayed attempt cannot pay after a refusal:
  - *sell
  - pay: &large {<<: *sale, amount: 1500}
    faults: [delay]
    expect: {status: refused}
  - hold: {<<: *large, reference: $n-2}
    faults: [delay, *not-found]
    expect: {status: unknown}
  - hold: {<<: *large, reference: $n-2}
    faults: []
    ids: 2
    expect: {status: refused}
  - batch: &group {together: true, rows: [{pay: {<<: *sale, reference: $n-3}}, {pay: {<<: *large, reference: $n-4}}]}
    faults: [delay]
    expect: [{status: refused}, {status: refused}]
  - &top-up
    load_card: {card: card-$n, amount: 9000, reference: $n-load}
  - deliver: {outcomes: [{outcome: refused}, {outcome: refused}]}
  - deliver: {outcome: refused}
  - deliver: {outcome: refused}
  - pay: *large
    faults: []
    expect: {status: paid, repeated: false}

an order whose refusal was lost is paid after a top-up, unless the caller chose its id:
  - *sell
  - batch: *group
    faults: [drop, *not-found]
    expect: [{status: unknown}, {status: unknown}]
  - {new_id: {}, expect: {}, save: id}
  - &with-id
    pay: {<<: *large, id: $id}
    expect: {status: refused, raw: {id: $id}}
  - *top-up
  - *with-id
  - batch: *group
    faults: []
    ids: 4
    expect: [{status: paid}, {status: paid}]

an id that the site cannot use is replaced:
  - *sell
  - pay: *sale
    settings: {timeout: 59}  # Other settings make a new client, which has not read the time yet.
    clock_lead: 3600
    faults: []
    ids: 3
  - {pay: {<<: *sale, amount: 1, reference: $n-4}, settings: {timeout: 58}, clock_lead: 3600, site_time: true, faults: [], requests: 1}
  - pay: {<<: *sale, amount: 1, reference: $n-5}
    faults: [{status: 503, body: {error: {code: not_ready, message: Reworded., next_step: new_id}}}]
    ids: 2
  - pay: {<<: *sale, reference: $n-2}
    faults: [{status: 409, body: {outcome: refused, reason: {code: expired}, next_step: new_id}}]
    ids: 2
  - void: {of: $n-1, reference: $n-3}
    faults:
      - {status: 409, body: {outcome: refused, reason: {code: conflict}, next_step: new_id}}
      - {status: 409, body: {outcome: refused, reason: {code: refund_too_large, left: 5}, next_step: new_id}}
    ids: 3
  - void: {of: $n-2, reference: $n-3}
    expect: {status: refused, code: conflict}

the answer to another request is ignored:
  - {<<: *sell, faults: []}
  - &not-fooled
    pay: *large
    faults: [replay]
    expect: {status: refused}
  - {<<: *sell, faults: [], expect: {repeated: true}}
  - *not-fooled
  - {balance: {account: cash}, faults: [], expect: {}}
  - {balance: {account: card-$n}, faults: [replay], expect: {available: 1000}}

concurrent calls each get their own result:
  - *sell
  - gather: {rows: [{pay: *sale}, {pay: {<<: *large, reference: $n-2}}, {pay: *sale}, {pay: {<<: *sale, amount: 1, reference: $n-3}}]}
    expect: [{amount: 400}, {status: refused}, {amount: 400}, {amount: 1}]
  - balance: {account: card-$n}
    expect: {available: 599}

a repeated hold reports what has become of it:
  - *sell
  - {hold: *sale, expect: {status: done}, save: released}
  - {hold: *sale, expect: {status: done, amount: 400, hold_state: open}}
  - {release_hold: {hold: $released, reference: $n-1}, expect: {status: done}}
  - pay: {<<: *sale, reference: $n-other}
  - {hold: *sale, expect: {status: refused, code: not_held, accounts: [{amount: 0}, {amount: 0}]}}
  - {hold: {<<: *sale, reference: $n-2}, expect: {status: done}, save: first}
  - {adjust_hold: &raise {hold: $first, amount: 500, reference: $n-3}, expect: {status: done}, save: raised}
  - charge_hold: {hold: $raised, amount: 450, reference: $n-4}
  - {adjust_hold: *raise, expect: {status: done, amount: 450, hold_state: charged}}
  - {hold: {<<: *sale, reference: $n-2}, expect: {status: done, amount: 0, may_be_charged: true}}
  - find: {reference: $n-3}
    expect: {holds: [$raised], payments: [{from: card-$n@north, amount: 450}]}

a repeated change that was undone is refused:
  - *sell
  - {freeze: &freeze {account: card-$n, reference: $n-1}, expect: {status: done}}
  - {unfreeze: &unfreeze {account: card-$n, reference: $n-2}, expect: {status: done}}
  - {freeze: *freeze, expect: &superseded {status: refused, code: superseded}}
  - {open_account: {account: card-new$n, reference: $n-3}, expect: {status: done}}
  - {replace_card: {card: card-$n, new_card: card-new$n, reference: $n-4}, expect: {status: done}}
  - {unfreeze: *unfreeze, expect: *superseded}
  - {balance: {account: card-new$n}, expect: {available: 1000}}

an account is refilled:
  - {open_account: {account: plan-$n, reference: $n-1}, at: solo, expect: {status: done}}
  - &refill
    set_refill: {account: plan-$n, amount: 70, source: solo, every: month, reference: $n-2}
    at: solo
    expect: {status: done}
  - *refill
  - {get: {path: /v1/accounts/plan-$n, query: {read: fresh}}, at: solo, expect: {refill: {total: 70, every: month}}}
  - {stop_refill: {account: plan-$n, reference: $n-3}, at: solo, expect: {status: done}}
  - {<<: *refill, expect: *superseded}

a changed refill keeps up_to:
  - {open_account: {account: cap-$n, reference: $n-1}, at: solo, expect: {status: done}}
  - {set_refill: {account: cap-$n, amount: 1, source: solo, every: day, up_to: true, reference: $n-2}, at: solo, expect: {status: done}}
  - {set_refill: {account: cap-$n, amount: 2, source: solo, every: day, reference: $n-3}, at: solo, expect: {status: done}}
  - {get: {path: /v1/accounts/cap-$n, query: {read: fresh}}, at: solo, expect: {refill: {total: 2, up_to: true}}}

a call waits for settlement beyond one attempt:
  - *sell
  - pay: {<<: *sale, wait: settled}
    faults: [{add: {height: null}}, drop]
    expect: {status: paid, settled: true, repeated: false}
  - pay: {<<: *sale, wait: settled, reference: $n-2}
    faults: [{add: {height: null}}, *not-found]
    expect: {status: paid, settled: false}
  - pay: {<<: *sale, amount: 1, wait: settled, reference: $n-3}
    faults: [{add: {height: null}}, {status: 409, body: {outcome: refused, reason: {code: expired}, next_step: new_id}}]
    ids: 2
    expect: {status: paid, settled: true}

a general request is not repeated:
  - *sell
  - post: {path: transfers, body: &without-key {from: card-$n, to: sales, amount: 400}}
    expect: {raised: PaxbankError, code: usage}
  - post: {path: transfers, body: {<<: *without-key, reference: $n-first}}
    expect: {outcome: approved}
  - post: {path: transfers, body: {<<: *without-key, reference: $n-second}}
    faults: [drop]
    requests: 1
    expect: {status: unknown}
  - post: {path: transfers, body: {<<: *without-key, reference: $n-third}}
    expect: {outcome: refused}
  - {post: {path: nowhere}, expect: {raised: PaxbankError, code: path}}

amounts are parsed in the unit of the ledger:
  - amounts: {texts: ["12.50", " 12,5 ", 12 eur, "0.05", "90071992547409.93"]}
    expect: [12.50 EUR, 12.50 EUR, 12.00 EUR, 0.05 EUR, 90071992547409.93 EUR]
  - amounts: {texts: ["12", "1.250", "1,250.00", 12.50 USD, "-1.00", "1e3", ""]}
    expect: [null, null, null, null, null, null, null]
  - {amounts: {texts: ["12", "12.0"]}, at: solo, expect: ["12", null]}
  - amounts: {unit: [KWD, 3], texts: ["1.250", "1,250 KWD", 1.250 KWD, "0.125"]}
    expect: [null, null, 1.250 KWD, 0.125 KWD]

giving up bars a delayed attempt, or returns the payment:
  - *sell
  - {pay: *sale, faults: [delay, *not-found], expect: {status: unknown}}
  - {give_up: {pay: *sale}, faults: [drop], expect: {status: refused, code: too_late}}
  - deliver: {outcome: refused}
  - {pay: *sale, faults: [drop, *not-found], expect: {status: unknown}}
  - {give_up: {pay: *sale}, faults: []}
  - {give_up: {pay: *sale}, faults: [*not-found], expect: {status: unknown}}
  - {give_up: {hold: *sale}, expect: {status: refused}}
  - {give_up: {freeze: *freeze}, <<: *not-sent}
  - batch: {give_up: true, rows: [{pay: *sale}, {pay: {<<: *sale, reference: $n-2}}]}
    expect: [{status: paid}, {status: refused}]
  - {balance: {account: card-$n}, expect: {available: 600}}

a void reaches the payer that it names:
  - *sell
  - sell_card: {card: card-b$n, amount: 500, reference: $n-b}
  - pay: *sale
  - pay: {<<: *sale, payer: card-b$n}
  - refund: {of: $n-1, payer: card-$n, amount: 1, reference: $n-2}
  - void: {of: $n-1, payer: [card-$n], reference: $n-3}
  - {balance: {account: card-$n}, expect: {available: 1000}}

payments are filtered and totalled by their metadata:
  - *sell
  - pay: {<<: *sale, amount: 300, metadata: {run: $n, model: a&b=ü, unset: null}}
  - {hold: {<<: *sale, reference: $n-2}, expect: {status: done}, save: hold}
  - charge_hold: {hold: $hold, amount: 70, reference: $n-2, metadata: {run: $n}}
  - refund: {of: $n-1, amount: 20, reference: $n-3, metadata: {run: $n}}
  - {pay: {<<: *sale, reference: $n-4, metadata: {a b: c}}, expect: {raised: PaxbankError, code: usage}}
  - {hold: {<<: *sale, reference: $n-4, metadata: {run: $n}}, expect: {raised: PaxbankError, code: usage}}
  - load_card: {card: card-$n, amount: 1, reference: $n-load, wait: settled}
  - payments: {metadata: {run: $n, model: a&b=ü}}
    expect: {items: [{amount: 300, metadata: {model: a&b=ü}}]}
  - {payments: {metadata: {run: null}}, expect: {raised: invalid}}
  - totals: {group_by: [model], metadata: {run: $n}}
    expect:
      skipped_refunds: 1
      lines:
        - {metadata: {model: null}, payments: 1, paid: 70, refunded: 0, net: 70}
        - {metadata: {model: a&b=ü}, payments: 1, paid: 300, refunded: 20, net: 280}

a delayed attempt cannot pay after a retry with other metadata was refused:
  - *sell
  - {pay: {<<: *large, metadata: {attempt: first}}, faults: [delay, *not-found], expect: {status: unknown}}
  - {pay: {<<: *large, metadata: {attempt: second}}, faults: [], ids: 2, expect: {status: refused}}
  - *top-up
  - deliver: {outcome: refused}

a row that is not sent reports what has become of it:
  - *sell
  - pay: *sale
  - void: &undo {of: $n-1, reference: $n-2}
  - &repeated-batch
    batch: {rows: [{pay: *sale}, {void: *undo}, {pay: {<<: *sale, reference: $n-3}}]}
    faults: [&none-sent {status: 200, body: {outcomes: [&old {outcome: not_sent, reason: {code: version}}, *old, *old]}}]
    requests: 2
    ids: 3
    expect: [{status: refunded}, {status: paid, amount: 400, repeated: true}, {status: refused, code: version}]
  # A node that cannot give up is searched instead.
  - {<<: *repeated-batch, faults: [*none-sent, {status: 400, body: {error: {code: usage, message: Unknown field.}}}], requests: 8}
  - batch: {together: true, rows: [{load_card: {card: card-$n, amount: 7, reference: $n-4}}, {pay: {<<: *sale, reference: $n-5}}]}
    expect: [{status: paid}, {status: paid}]
  - batch: {together: true, rows: [{pay: {<<: *sale, reference: $n-5}}, {pay: {<<: *sale, reference: $n-6}}, {pay: {<<: *sale, payer: [card-$n, card-$n@south], reference: $n-7}}]}
    faults: [{status: 409, body: {outcomes: [&rest {outcome: not_sent, reason: {code: together}}, *rest, {outcome: not_sent, reason: {code: details}, next_step: final}]}}]
    expect: [{status: paid, repeated: true}, {status: refused, code: together}, {status: refused, code: details}]
  - {void: {of: $n-5, reference: $n-8}, faults: [*several], requests: 1, expect: {status: refused, code: several}}
  - {void: {of: $n-5, reference: $n-8}, faults: [drop, *several], requests: 3, expect: {status: paid, repeated: false}}
  # These rows lack a permission, and other orders have used their references.
  - batch: {rows: [{pay: {payer: cash@south, payee: card-$n, amount: 7, reference: $n-4}}, {void: {of: $n-5, reference: $n-2}}]}
    faults: [{status: 200, body: {outcomes: [&denied {outcome: not_sent, reason: {code: bad_call}}, *denied]}}, {status: 403, body: Forbidden}]
    expect: [{status: refused, code: bad_call}, {status: refused, code: bad_call}]
  - batch: {rows: [{pay: {payer: cash@south, payee: sales, amount: 1, reference: $n-9}}]}
    faults: [drop]
    expect: [{status: unknown, code: bad_call, next_step: person}]
  # Another process may have paid a row with a stored id, and the search shows that only if an account is readable.
  - {new_id: {}, expect: {}, save: id}
  - batch: {rows: [{pay: &forbidden {payer: cash@south, payee: sales, amount: 1, reference: $n-10, id: $id}}]}
    expect: [{status: refused, code: bad_call, next_step: person}]
  - batch: {rows: [{pay: {<<: *forbidden, payee: sales@south}}]}
    expect: [{status: unknown, code: bad_call, next_step: person}]
  - batch: {rows: [{pay: {payer: cash@south, payee: sales@south, amount: 1, reference: $n-11}}]}
    expect: [{status: refused, code: bad_call}]
  - {balance: {account: card-$n}, expect: {available: 1007}}

a client fails over, and remembers the node that has answered:
  - *sell
  - pay: {<<: *sale, deadline: 8}
    urls: &four [hung, down, proxy, north]
    faults: [drop]
    requests: 1
  - {pay: {<<: *sale, reference: $n-2}, urls: *four, faults: [], requests: 0}
  - {balance: {account: card-$n}, urls: [down, untrusted, north], expect: {available: 200}}
  - {balance: {account: card-$n}, urls: [untrusted, untrusted], expect: {raised: CertificateError}}
  - &at-first-node
    payments: {account: card-$n, unsettled: true}
    urls: [down, north]
    settings: {deadline: 0.5}
    expect: {raised: UnavailableError}
  - {<<: *at-first-node, urls: [north, down], settings: {}, expect: {items: [{}, {}, {}]}}
  - {get: {path: payments, query: {unsettled: true}}, urls: [down, north], settings: {deadline: 0.5}, expect: {raised: UnavailableError}}

another node passes a till's order to its site, with the same id:
  - *sell
  - {load_card: {card: card-$n, amount: 1, reference: $n-load, wait: settled}}
  - {pay: *sale, urls: [down, hq], expect: {status: paid, raw: {origin: north}}}
  - pay: {<<: *large, reference: $n-2}
    urls: [proxy, hq]
    faults: [delay]
    expect: {status: refused}
  - {load_card: {card: card-$n, amount: 9000, reference: $n-more}}
  - deliver: {outcome: refused}

a charge of 0 releases its hold:
  - *sell
  - {hold: *sale, expect: {status: done}, save: first}
  - {hold: {<<: *sale, reference: $n-2}, expect: {status: done}, save: second}
  - charge_hold: {hold: $first, amount: 0, reference: $n-1, metadata: {run: $n}}
    faults: [drop]
    expect: {status: paid, amount: 0}
  - batch: {rows: [{charge_hold: {hold: $second, amount: 0, reference: $n-2, metadata: {run: $n}}}]}
    faults: [drop]
    expect: [{status: paid, amount: 0}]
  - {balance: {account: card-$n}, expect: {available: 1000, held: 0}}

a retry that is recognised by its id tells the same story:
  - *sell
  - {new_id: {}, expect: {}, save: id}
  - {pay: &with-own-id {<<: *sale, id: $id}, faults: [drop], expect: {status: paid, repeated: false}}
  - {pay: *with-own-id, expect: {status: paid, repeated: true, kept_may_be_outdated: false}}
  - {pay: *with-own-id, faults: [{add: {kept_may_be_outdated: true}}], expect: {kept_may_be_outdated: true}}
  - {void: {of: $n-1, reference: $n-2}}
  - {pay: *with-own-id, expect: {status: refunded}}
