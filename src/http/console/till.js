// @ts-check
// The accounts that the counter uses. They follow from the permissions of the till's token, so that nobody types them.

import { storageKey } from './ask.js';
import { unitName } from './dom.js';
import { Failed, Question } from './failure.js';
import { accountsNamed, ifOpen } from './lookup.js';
import { mayDebit, mayOpen, nameAndHome } from './rights.js';
import { readOwnSite } from './sites.js';
import { uuidIn } from './uuid.js';

/** @typedef {'sales' | 'cash'} Role `sales` receives payments, and `cash` loads and pays out cards. */

/** @type {{ of?: string, rights?: Rights, site: string, existing: Record<Role, string[]>, floats: string[] }} */
let known = { site: '', existing: { sales: [], cash: [] }, floats: [] };

/**
 * Looks up the accounts with the usual names, once for each set of permissions.
 * @type {(rights: Rights, site: string) => Promise<void>}
 */
export async function configureTill(rights, site) {
    if (known.of === JSON.stringify(rights)) return;
    const [sales, cash] = await Promise.all([accountsFor('sales', site), accountsFor('cash', site)]);
    const existing = { sales, cash: cash.filter((account) => mayDebit(rights, account)) };
    const status = await readOwnSite().then((nodes) => nodes[site], () => undefined);
    const floats = status?.floats?.map(({ float }) => float) ?? [];
    known = { of: JSON.stringify(rights), rights, site, existing, floats };
}

/**
 * Returns the accounts that are named after a role, including one of this site whose opening is not settled yet.
 * @type {(role: Role, site: string) => Promise<string[]>}
 */
async function accountsFor(role, site) {
    const { accounts } = await accountsNamed(role);
    const own = `${role}@${site}`;
    return accounts.includes(own) ? accounts : [...accounts, ...await ifOpen(own).catch(() => [])];
}

/**
 * Fails if a new account would have the name of another site, because every form takes that name for the site's own
 * account. A number may be a card's, even if a site has it too.
 * @param {string} account
 */
async function checkIsNoSite(account) {
    const [name, home] = nameAndHome(account);
    if (name === home || /^\d/.test(name) || till.prefixes().some((prefix) => name.startsWith(prefix))) return;
    if (Object.hasOwn(await readOwnSite(), name)) throw new Failed(400, `${name} is a site’s own account, and no card.`);
}

/** @param {string[]} patterns */
const prefixesIn = (patterns) => [...new Set(patterns.flatMap((pattern) => /^(.+)\*$/.exec(nameAndHome(pattern)[0])?.[1] ?? []))];

export const till = {
    /**
     * Returns the account that the token names, or else the last one used in this browser, or else the usual one.
     * @param {Role} role
     */
    account(role) {
        const usual = `${role}@${known.site}`;
        if (known.rights?.debit.includes(usual)) return usual;
        return localStorage.getItem(storageKey(role)) || (known.existing[role].includes(usual) ? usual : '');
    },

    /** Returns the accounts with the name `sales` that the user may read. */
    usualSalesAccounts: () => known.existing.sales,

    /** Returns the accounts out of which this site lends. */
    floats: () => known.floats,

    /** @type {(role: Role, account: string) => void} */
    remember: (role, account) => localStorage.setItem(storageKey(role), account),

    /**
     * Returns true if the user may pay out of an account of the shop, and not only out of cards.
     * @param {Role} role
     */
    mayPayFrom(role) {
        const other = role === 'sales' ? 'cash' : 'sales';
        const mayFit = (/** @type {string} */ pattern) => !prefixesIn([pattern]).length && nameAndHome(pattern)[0] !== other;
        return Boolean(known.rights && (mayDebit(known.rights, till.account(role)) || known.rights.debit.some(mayFit)));
    },

    /** Returns the beginnings of card names, by the access file. Without any, that is the default of `paxbank invite`. */
    prefixes() {
        const { cards = [], read = [], debit = [], open = [] } = known.rights ?? {};
        const named = prefixesIn([...cards, ...debit, ...open, ...read]);
        return named.length ? named : ['card-'];
    },

    /**
     * Returns true for a text that may be printed on a card: capitals and digits, with at least one digit.
     * @param {string} text
     */
    isCode: (text) => /^(?=.*\d)[\dA-Z-]+$/.test(text) && !uuidIn(text),

    /**
     * Returns the account for a new card. A number gets the prefix that tills accept, so 1004 becomes `card-1004@north`
     * whoever types it. So does a code such as KX7Q, unless an account has that very name. Any other name gets the
     * prefix only if such a card exists, or the user may not open it as it is.
     * @param {string} text
     */
    async newAccount(text) {
        const { rights, site } = known;
        const account = text.includes('@') ? text : `${text}@${site}`;
        await checkIsNoSite(account);
        if (!rights || till.prefixes().some((prefix) => text.startsWith(prefix))) return account;
        if (mayOpen(rights, account) && text === account && (await ifOpen(account)).length) return account;

        /** @param {string} prefix */
        const fits = (prefix) => mayOpen(rights, prefix + account) && unitName(prefix) === unitName('');
        const ofTills = prefixesIn(rights.cards ?? []).filter(fits);
        const possible = (ofTills.length ? ofTills : till.prefixes().filter(fits)).map((prefix) => prefix + account);
        const isNewCode = async () => till.isCode(text) && unitName(text) === unitName('') && !(await ifOpen(account)).length;
        const isName = mayOpen(rights, account) && !/^\d/.test(text) && !await isNewCode();
        const cards = isName ? (await Promise.all(possible.map(ifOpen))).flat() : possible;
        if (cards.length > 1) throw new Question(`Which kind of card is ${text}?`, cards);
        return cards[0] ?? account;
    },

    /** Returns true if the user may pay out of this site's own cash account. */
    hasDrawer: () => known.existing.cash.includes(`cash@${known.site}`),
};
