// @ts-check
// Open advances: who owes the float of a site what.

import { ask, keepTrying } from './ask.js';
import { count, el, put, sum } from './dom.js';
import { choice } from './forms.js';
import { pagedList, readPage, ROWS, table, tile } from './list.js';
import { listedAccount } from './lookup.js';
import { nameAndHome } from './rights.js';
import { listedLink } from './rows.js';
import { warningsOf } from './warnings.js';

/** @type {(float: string, parameters: Record<string, string>) => Promise<Debts>} */
export const debtsTo = (float, parameters) => ask(`/v1/accounts/${encodeURIComponent(float)}/debts?${new URLSearchParams({ ...parameters, within_ms: '4000' })}`);

/**
 * Returns the floats that the reader may read, first those of this site. A site that does not answer cannot name its
 * floats, so accounts with the usual name count, too.
 * @param {string} site
 * @param {Record<string, NodeStatus>} nodes
 */
export async function findFloats(site, nodes) {
    /** @type {Page<ListedAccount>} */
    const { rows } = await readPage('accounts', { prefix: 'float' }, {}, 1000);
    const all = [...Object.values(nodes).flatMap((node) => node.floats ?? []).map((one) => one.float),
        ...rows.map((one) => one.account).filter((account) => account.startsWith('float@'))];
    const own = all.filter((float) => float.endsWith(`@${site}`));
    return { all: [...new Set([...own, ...all])], rows };
}

/** A browser has six connections to its node, and the counter must not wait for one. */
const FLOATS_AT_ONCE = 3;

/** The time after a change of a float in which its statement is watched, even if nobody owes it anything. */
const WATCHED_MS = 60_000;

/** The open advances on Today. Another site with a link is asked again only after its float or its link has changed. */
export class OpenAdvances {
    /** The number of times that a float was seen to have a new entry. */
    changes = 0;

    /** True if a site answers although it has no link, because its advances then reach no block. */
    canChangeUnseen = false;

    /** @type {Map<string, { version: string, changedMs: number, lastEntry?: number, debts: Debts }>} */
    #byFloat = new Map();
    #site;

    /** @param {string} site */
    constructor(site) {
        this.#site = site;
    }

    /**
     * Returns the debts to each float, or the reason why they could not be read.
     * @param {Record<string, NodeStatus>} nodes
     */
    async read(nodes) {
        const { all: floats, rows } = await findFloats(this.#site, nodes).catch((error) => {
            if (error.isTemporary) throw error;
            return { all: [], rows: [] };
        });

        /** @param {string} float */
        const readFloat = (float) => {
            const settled = rows.find(({ account }) => account === float)?.total_text;
            return this.#debtsTo(float, settled, nodes[homeOf(float)]?.state === 'connected')
                .catch((error) => (error.isTemporary ? `The advances of ${homeOf(float)} could not be read.` : ''));
        };
        const answers = [];
        this.canChangeUnseen = false;
        while (floats.length) answers.push(...await Promise.all(floats.splice(0, FLOATS_AT_ONCE).map(readFloat)));
        return answers;
    }

    /** @type {(float: string, settled: string | undefined, isConnected: boolean) => Promise<Debts>} */
    async #debtsTo(float, settled, isConnected) {
        const isOwn = homeOf(float) === this.#site;
        const known = this.#byFloat.get(float);
        const version = [settled, isConnected].join();

        // With `as_of`, another node has answered for the float's site. If that site has a link, it may respond next time.
        const isReusable = !isOwn && known?.version === version && isConnected === (known.debts.as_of == null);
        // An advance and a repayment between two looks leave the float's balance as it was, but not its statement.
        const isWatched = known && (known.debts.debtors > 0 || performance.now() - known.changedMs < WATCHED_MS);
        if (isReusable && !isWatched) return known.debts;

        const lastEntry = await lastEntryOf(float);
        const hasMoved = Boolean(known) && known?.lastEntry !== lastEntry;
        if (isReusable && !hasMoved) return known.debts;

        const debts = await debtsTo(float, {});
        const changedMs = known && (hasMoved || known.version !== version) ? performance.now() : known?.changedMs ?? -Infinity;
        this.#byFloat.set(float, { version, changedMs, lastEntry, debts });
        if (hasMoved) this.changes += 1;
        if (!isOwn && !isConnected && debts.as_of == null) this.canChangeUnseen = true;
        return debts;
    }
}

/**
 * Returns the number of a float's last settled entry. With `unsettled`, the console's own node answers.
 * @type {(float: string) => Promise<number | undefined>}
 */
const lastEntryOf = async (float) => (await ask(`/v1/accounts/${encodeURIComponent(float)}/statement?count=1&unsettled=true`)).entries[0]?.number;

/** Number of debtors whose state is read at a time. */
const DEBTORS_AT_ONCE = 10;

/** Finds the debtors from whom no site collects. Each call reads those few whose state is the most out of date. */
export class BlockedDebtors {
    /** @type {Map<string, { height: number, listed?: ListedAccount }>} */
    #byAccount = new Map();

    /** @type {(floats: Debts[], height: number) => Promise<ListedAccount[]>} */
    async read(floats, height) {
        const debtors = floats.flatMap(({ debts }) => debts.map(({ account }) => account));
        this.#byAccount = new Map(debtors.map((account) => [account, this.#byAccount.get(account) ?? { height: -1 }]));

        const outdated = [...this.#byAccount].filter(([, known]) => known.height !== height).sort(([, one], [, other]) => one.height - other.height);
        for (const [account] of outdated.slice(0, DEBTORS_AT_ONCE)) {
            this.#byAccount.set(account, { height, listed: await listedAccount(account) });
        }
        return [...this.#byAccount.values()].flatMap(({ listed }) => (listed && isUncollected(listed) ? listed : []));
    }
}

/**
 * Returns true if no site collects from an account. Expired funds repay the debt when they are swept.
 * @param {Pick<Balance, 'state' | 'expired' | 'total_text'>} account
 */
const isUncollected = ({ state = 'open', expired, total_text: total }) => state !== 'open' && !(expired && total !== '0');

export const DEBT_ADVICE = 'Unfreeze or replace the card, or ask your operator to write the debt off.';

/**
 * Returns the warning for a debt that nobody collects, or ''.
 * @param {Balance} balance
 */
export function uncollectedDebt(balance) {
    const { state, owed_text: owed = '0', replaced_by: successor } = balance;
    if (owed === '0' || successor || !isUncollected(balance)) return '';
    return `Its debt is not collected while it is ${state}. ${state === 'frozen' ? DEBT_ADVICE : 'Reopen it to settle the debt.'}`;
}

/**
 * Returns a sentence about the debt of an account and its repayment, or ''.
 * @param {Balance} balance
 */
export function debtText(balance) {
    const { account, state = 'open', owed_text: owed = '0', total_text: total, held_text: held, replaced_by: successor } = balance;
    if (owed === '0') return '';

    const debt = `It owes ${sum(owed, account)} for an advance`;
    if (successor) return `${debt}, which its replacement repays out of its funds. `;
    if (isUncollected(balance)) return `${debt}. `;
    if (state !== 'open') return `${debt}, which is repaid out of its expired funds when they are swept. `;
    if (BigInt(total) - BigInt(held) < BigInt(owed)) return `${debt}, and needs a top-up to repay all of it. `;
    return `${debt}, which is collected automatically when the sites are connected. `;
}

/** @param {string} float */
const homeOf = (float) => nameAndHome(float)[1];

/** @type {Column<Debts['debts'][number]>[]} */
const COLUMNS = [
    { head: 'Customer', role: 'title', cell: ({ account }) => listedLink(account) },
    { head: 'Owes', role: 'sum', cell: ({ account, amount_text: amount }) => sum(amount, account) },
];

/** @type {(floats: string[], query: URLSearchParams) => HTMLElement} */
function debtList(floats, query) {
    const totals = el('div', { class: 'tiles' });
    const { age, element } = pagedList({
        query,
        filters: [choice('Float', 'float', Object.fromEntries(floats.map((float) => [float, float])))],
        read: async ({ float }, position) => {
            put(totals);
            const told = await debtsTo(float, { ...position, count: String(ROWS) });
            put(totals, tile('Open advances', sum(told.owed_text, float), count(told.debtors, 'customer')),
                tile('Left in the float', sum(told.balance_text, float), told.limit_text && `up to ${sum(told.limit_text, float)} for each customer`));
            return { rows: told.debts, next: told.next ? { after: told.next } : null, warnings: warningsOf(told) };
        },
        show: (rows) => table(COLUMNS, rows),
        empty: ({ float }) => `Nobody owes ${float} anything.`,
    });
    age.after(totals);
    return element;
}

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function advances(root, { query, site }) {
    const content = el('div');
    root.append(el('h1', {}, 'Advances'), el('p', { class: 'hint' },
        'A site can lend a customer out of its float, against her funds at unreachable sites or within her overdraft. It collects the debt automatically, unless her card is frozen or closed.'), content);
    keepTrying(content, async () => {
        const { all: floats } = await findFloats(site, (await ask('/v1/status')).nodes);
        put(content, floats.length ? debtList(floats, query)
            : el('p', { class: 'empty' }, 'There is no float that you may read. An operator can set one up with ', el('code', {}, `--advance float@${site}=20.00`), '.'));
    });
}
