export type { AccountFilter, BatchOptions, Listing, ListOptions, Page, PagedListing, PaymentFilter, SendOptions, TotalsFilter } from './client.js';
export { Client } from './client.js';
export type { NextStep } from './errors.js';
export { AccessError, CertificateError, PaxbankError, UnavailableError } from './errors.js';
export type { Account, Balance, Found, Hold, Outcome, Pack, Payment, PaymentPart, ReceiptAccount, Totals, TotalsLine } from './models.js';
export type {
    AccountParams, AdjustHoldParams, Amount, CardParams, Change, ChargeHoldParams, HoldParams, OpenAccountParams, PayParams,
    PreparedRequest, RefillParams, RefundParams, ReleaseHoldParams, ReplaceCardParams, VoidParams,
} from './operations.js';
export { prepare } from './operations.js';
export type { ChangeResult, Done, Paid, PaymentResult, Refunded, Refused, Unknown } from './results.js';
export type { CallOptions, FailoverSettings, Fetch, Query, Settings } from './transport.js';
export { Unit } from './units.js';
