// What a request asks for, and whether an outcome belongs to it.

import { canonical } from './ids.js';
import { accountOf, type Outcome } from './models.js';
import { chargedHold, type Fields, type PreparedRequest } from './operations.js';

export const ROUTES_TO_GIVE_UP = /^(transfers|refunds|holds|holds\/[^/]+\/(charge|replace))$/;

/** Returns the name of an account or of one of its site balances, without any site. */
export function bareName(account: unknown): string {
    return String(account).trim().replace(/(@|\.\.).*/, '').replace(/\.$/, '');
}

/** Returns the accounts in a field, which has a list, or names with commas. */
export function namesIn(accounts?: string | string[]): string[] {
    return accounts ? String(accounts).split(',').map((name) => name.trim()) : [];
}

/** A single request or a row of a batch. */
export class Intent {
    /** The path of the single request, without its query. */
    readonly route: string;
    readonly body: string;
    readonly fields: Fields;

    constructor({ path, body }: PreparedRequest) {
        this.route = path;
        this.body = body;
        this.fields = JSON.parse(body);
    }

    /** Returns a text that is the same for all requests that can share an id. A site compares no metadata or note. */
    key(): string {
        const names = Object.keys(this.fields).filter((name) => name !== 'metadata' && name !== 'note').sort();
        return JSON.stringify([this.route, names, names.map((name) => this.fields[name as keyof Fields])]);
    }

    /** Returns the kind, the payers and the reference, which the attempts of an order have in common. */
    name(): string {
        return JSON.stringify([this.route, namesIn(this.fields.from).sort(), this.fields.reference]);
    }

    isPayment(): boolean {
        return this.route === 'transfers' || this.route === 'refunds' || Boolean(chargedHold(this.route));
    }

    /** Returns true if the payers need not have the whole amount. A refund never shrinks for lack of funds. */
    acceptsLess(): boolean {
        return Boolean(this.fields.up_to) && !(this.fields.of || this.fields.refund_of);
    }

    isRelease(): boolean {
        return this.route.endsWith('/release');
    }

    /** Returns false if a node can refuse the request after a search, so that no site learns of its id. */
    isAlwaysDecidedBySite(): boolean {
        return (this.route === 'transfers' || this.route === 'holds') && Boolean(this.fields.to) && !this.fields.open;
    }

    canGiveUp(): boolean {
        return ROUTES_TO_GIVE_UP.test(this.route);
    }

    /** Returns true if a connected node has frozen an account without its home site, which still accepts it. */
    missesHome({ state, height, not_heard = [] }: Outcome): boolean {
        const home = decodeURIComponent(this.route.split('/')[1] ?? '').replace(/.*@/, '');
        return state === 'frozen' && Boolean(height) && not_heard.includes(home);
    }

    isAnsweredBy(outcome: Outcome | undefined, sentId?: string): boolean {
        if (!outcome?.outcome || (outcome.outcome === 'approved' && !outcome.id)) return false;
        if (sentId && (outcome.id ?? sentId) === sentId) return true;
        // A repeated unfreeze reports `still_frozen` in place of `paid_before`.
        if (sentId && !outcome.paid_before && !outcome.still_frozen) return false;
        return this.#hasTermsOf(outcome);
    }

    /**
     * Returns true if a payment or hold with the same reference is the one that this request would make. `sale` is the
     * payment that `found` refunds, or else `found` itself.
     */
    isMadeBy(found: Outcome, sale: Outcome): boolean {
        const of = this.fields.of ?? this.fields.refund_of;
        const isSameKind = of
            ? Boolean(found.refund_of) && (canonical(of) === sale.id || of.trim() === sale.reference)
            : !found.refund_of && (Boolean(found.from_hold) || !chargedHold(this.route));

        // In a refund with `of`, `from` names the payers of the sale. A till may leave out their site.
        const payer = accountOf(this.fields.of ? sale : found, 'from');
        const payers = namesIn(this.fields.from);
        const isSamePayer = payers.length === 0 || payers.includes(payer) || payers.includes(bareName(payer));
        return isSameKind && isSamePayer && this.#hasTermsOf(found);
    }

    /** Returns false if the request names its payers, and the site is the home of none of them. */
    mayBeDecidedAt(site: string): boolean {
        const homes = namesIn(this.fields.from).map((name) => name.replace(/.*@/, ''));
        return [...homes, this.fields.at].includes(site) || homes.length === 0 || Boolean(this.fields.of);
    }

    #hasTermsOf(outcome: Outcome): boolean {
        const { from, to, amount, up_to, of } = this.fields;
        const [kind, subject] = this.route.split('/').map(decodeURIComponent);
        const changed = outcome.account ?? outcome.open;
        if (kind === 'accounts' || changed) return changed ? bareName(changed) === bareName(subject ?? this.fields.account) : !outcome.to;
        if (kind === 'holds' && subject && outcome.from_hold && outcome.from_hold !== canonical(subject)) return false;

        if (amount && outcome.amount && !up_to && !of && Number(amount) !== Number(outcome.amount)) return false;
        const isAmong = (named: string | string[], account?: string) => !account || namesIn(named).map(bareName).includes(bareName(account));
        return !from || !to || (isAmong(from, outcome.from) && isAmong(to, outcome.to));
    }
}
