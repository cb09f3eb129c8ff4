// Converts between the amounts that people read and type, and the minor units of the API.

import { type Amount, digits } from './operations.js';

/** A currency or another unit. A ledger without a unit has an empty name, and no decimals. */
export class Unit {
    constructor(readonly name: string, readonly decimals: number) {}

    /** Returns 1250 as `12.50 EUR`. */
    format(amount: Amount): string {
        const all = digits(amount).replace('-', '').padStart(this.decimals + 1, '0');
        const number = this.decimals > 0 ? `${all.slice(0, -this.decimals)}.${all.slice(-this.decimals)}` : all;
        return `${amount < 0 ? '-' : ''}${number} ${this.name}`.trimEnd();
    }

    /** Returns `12.50`, `12,5` or `12.50 EUR` as 1250. Throws a `TypeError` instead of rounding or guessing. */
    parse(text: string): bigint {
        const [, whole, fraction = '', name = ''] = /^(\d{1,20})(?:[.,](\d+))?\s*([A-Za-z]*)$/.exec(text.trim()) ?? [];
        if (!whole || fraction.length > this.decimals || !['', this.name.toLowerCase()].includes(name.toLowerCase())) {
            throw new TypeError(`"${text}" is not an amount such as ${this.format(1250)}.`);
        }

        const amount = BigInt(whole + fraction.padEnd(this.decimals, '0'));
        const mayBeMinorUnits = this.decimals > 0 && amount > 0n && !fraction && !name;
        const mayBeThousands = fraction.length === 3 && whole.length <= 3 && Number(whole) > 0 && text.trim() !== this.format(amount);
        if (mayBeMinorUnits || mayBeThousands) {
            throw new TypeError(`"${text}" is ambiguous. Write ${this.format(amount)} if you mean that.`);
        }
        return amount;
    }
}
