// Compiles only if each field of the client's records is in the OpenAPI document, with a type that fits.

import type { Account, Balance, Hold, Outcome, Pack, Payment, PaymentPart, ReceiptAccount, TotalsLine } from 'paxbank';

import type { components } from './openapi.js';

type Schemas = components['schemas'];

/** A schema as the client parses it: without null, and with a bigint for each amount. */
type Parsed<T> = T extends (infer Item)[] ? Parsed<Item>[]
    : T extends object ? { [K in keyof T]: string extends K ? NonNullable<T[K]> : `${K & string}_text` extends keyof T ? bigint : Parsed<NonNullable<T[K]>> }
    : T;

/** The names of the fields of `Record` that the schema lacks, or has with another type. */
type Mismatches<Record, Schema> = {
    [K in keyof Record]-?: K extends keyof Schema ? (NonNullable<Schema[K]> extends Record[K] ? never : K) : K;
}[keyof Record];

type None<Names extends never> = Names;

export type Checks = [
    None<Mismatches<Account, Parsed<Schemas['ListedAccount']>>>,
    None<Mismatches<Omit<Balance, 'incomplete'>, Parsed<Schemas['Balance']>>>,
    None<Mismatches<Hold, Parsed<Schemas['Hold']>>>,
    None<Mismatches<Outcome, Parsed<Schemas['Outcome']>>>,
    None<Mismatches<Pack, Parsed<Schemas['Pack']>>>,
    None<Mismatches<Payment, Parsed<Schemas['ListedPayment']>>>,
    None<Mismatches<PaymentPart, Parsed<Schemas['PaymentPart']>>>,
    None<Mismatches<ReceiptAccount, Parsed<Schemas['ReceiptAccount']>>>,
    None<Mismatches<TotalsLine, Parsed<Schemas['TotalsLine']>>>,
    // @ts-expect-error: the check notices an amount that is declared as a number.
    None<Mismatches<{ amount: number }, Parsed<Schemas['Hold']>>>,
];
