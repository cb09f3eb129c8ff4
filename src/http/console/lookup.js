// @ts-check
// Finds the accounts that a typed name or card number can mean. It never chooses between two customers.

import { ask } from './ask.js';
import { REPLACEMENTS_MAX } from './counter/cards.js';
import { list, ungrouped, unitName } from './dom.js';
import { Failed, Question } from './failure.js';
import { readPage } from './list.js';
import { nameAndHome } from './rights.js';
import { readOwnSite } from './sites.js';

/** More than the sites of any cluster, each of which can have one account with a name. */
const SITES_MAX = 1000;

/**
 * Returns the settled accounts with this name at all sites, as far as the user may read them.
 * @param {string} name
 */
export async function accountsNamed(name) {
    /** @type {Page<ListedAccount>} */
    const { rows, warnings = [] } = await readPage('accounts', { prefix: name, contains: `${name}@` }, {}, SITES_MAX).catch(unlessTemporary({ rows: [], next: null }));
    return { accounts: rows.map(({ account }) => account).filter((account) => nameAndHome(account)[0] === name), warnings };
}

/**
 * Returns an error handler that treats an invalid, unknown or hidden name as absent. Other failures must not count as
 * "no such card", because another site's card would then be the only match.
 * @template T
 * @param {T} absent
 */
const unlessTemporary = (absent) => (/** @type {Failed} */ error) => ([400, 403, 404].includes(error.status) ? absent : Promise.reject(error));

/**
 * Asks for one account directly, which also finds a card that is not settled yet.
 * @type {(account: string) => Promise<string[]>}
 */
export const ifOpen = (account) => ask(`/v1/accounts/${encodeURIComponent(account)}?within_ms=2000`).then((found) => [found.account], unlessTemporary([]));

/**
 * Reads a balance as a till of this site, so that the site's own entries count even if the account's home cannot reach it.
 * @type {(account: string, visit: Pick<Visit, 'rights' | 'site'>) => Promise<Balance>}
 */
export function readBalance(account, { rights, site }) {
    // For a till, a name without a site would mean another account.
    const headers = rights.till || !account.includes('@') ? {} : { 'Paxbank-Till': site };
    return ask(`/v1/accounts/${encodeURIComponent(account)}?within_ms=4000`, undefined, undefined, headers);
}

/**
 * Returns the balance of an account. If that cannot be read, it returns the account's row in the site's list, or nothing.
 * @type {(account: string, visit: Pick<Visit, 'rights' | 'site'>) => Promise<Partial<Balance>>}
 */
export async function readCondition(account, visit) {
    const balance = await readBalance(account, visit).catch((/** @type {Failed} */ error) => error);
    if (!(balance instanceof Failed)) return balance;
    if (!balance.isTemporary) return {};

    return await listedAccount(account).catch(() => undefined) ?? {};
}

/**
 * Returns the last entries of an account's statement, the newest first. They include this site's unsettled ones.
 * @type {(account: string, count?: number) => Promise<StatementEntry[]>}
 */
export async function readLastEntries(account, count = 100) {
    const path = `/v1/accounts/${encodeURIComponent(account)}/statement?count=${count}&unsettled=true&within_ms=1000`;
    const { unsettled = [], entries } = await ask(path);
    return [...unsettled, ...entries];
}

/**
 * Returns a card, followed by the cards that have replaced it, as far as they can be read.
 * @type {(card: string, visit: Pick<Visit, 'rights' | 'site'>) => Promise<string[]>}
 */
export async function withSuccessors(card, visit) {
    const cards = [card];
    while (cards.length <= REPLACEMENTS_MAX) {
        const { replaced_by: successor } = await readCondition(cards[cards.length - 1], visit);
        if (!successor || cards.includes(successor)) break;
        cards.push(successor);
    }
    return cards;
}

/**
 * Returns listed accounts, which are as of the last block, with the entries that this site has not settled yet.
 * @type {(rows: ListedAccount[], visit: Pick<Visit, 'rights' | 'site'>) => Promise<ListedAccount[]>}
 */
export async function withUnsettled(rows, visit) {
    if (!(await readOwnSite())[visit.site]?.log) return rows;

    return Promise.all(rows.map(async (row) => {
        const { state = 'open', ...balance } = await readBalance(nameAndHome(row.account).join('@'), visit);
        return { ...row, ...balance, state, account: row.account };
    }));
}

/**
 * Returns an account as this site's chain has it. No other site is asked.
 * @param {string} account
 */
export async function listedAccount(account) {
    const [name] = nameAndHome(account);
    /** @type {Page<ListedAccount>} */
    const { rows } = await readPage('accounts', { prefix: name, contains: `${name}@` }, {}, SITES_MAX);
    return rows.find((row) => row.account === account);
}

/**
 * Returns what unfreezing would do to those of these accounts that are replaced, or '' if none is.
 * @type {(accounts: string[], visit: Pick<Visit, 'rights' | 'site'>) => Promise<string>}
 */
export async function unfreezeWarning(accounts, visit) {
    /** @type {Balance[]} */
    const balances = await Promise.all(accounts.map((account) => readBalance(account, visit)));
    const replaced = balances.flatMap(({ account, replaced_by: successor }) => (successor ? `${account} was replaced by ${successor}.` : []));
    if (!replaced.length) return '';

    return `${replaced.join(' ')} Unfreezing undoes the replacement: whoever has the old card can pay with it again, `
        + 'and its later refunds and top-ups no longer reach the new card.';
}

/**
 * Reads the outcome of a payment. With its payer and site, no other site is asked.
 * @type {(payment: Pick<OrderBody, 'id' | 'from' | 'at'>) => Promise<Outcome>}
 */
export function lookUpPayment({ id, from, at }) {
    const payer = from && { from: String(from), ...(at && { at }) };
    return ask(`/v1/transfers/${id}?${new URLSearchParams({ ...payer, within_ms: '3000' })}`);
}

/**
 * Returns all accounts that a text can mean, those of this site first. With the prefix `card-`, 1004 can mean `card-1004`.
 * @type {(typed: string, site: string, prefixes?: string[]) => Promise<{ accounts: string[], warnings: string[] }>}
 */
export async function findAccounts(typed, site, prefixes = []) {
    const text = ungrouped(typed);
    const hasHome = text.includes('@');
    const isWhole = prefixes.some((prefix) => text.startsWith(prefix)) || (hasHome && !/^\d/.test(text));
    const names = [text, ...isWhole ? [] : prefixes.map((prefix) => prefix + text)];
    const [own, named] = await Promise.all([
        Promise.all(names.map((name) => ifOpen(hasHome ? name : `${name}@${site}`))),
        Promise.all(hasHome ? [] : names.map(accountsNamed)),
    ]);
    const warnings = [...new Set(named.flatMap((found) => found.warnings))];
    return { accounts: [...new Set([...own.flat(), ...named.flatMap((found) => found.accounts)])], warnings };
}

/**
 * Returns a text, and also its form with a card's prefix if the text has that prefix in another letter case.
 * @type {(typed: string, prefixes: string[]) => string[]}
 */
export function spellingsOf(typed, prefixes) {
    const meant = prefixes.filter((prefix) => typed.toLowerCase().startsWith(prefix.toLowerCase()));
    return [...new Set([typed, ...meant.map((prefix) => prefix + typed.slice(prefix.length))])];
}

/**
 * Like `findAccounts`, but a card's prefix may be in any letter case. Forms that move money take no such guess.
 * @type {typeof findAccounts}
 */
export async function searchAccounts(typed, site, prefixes = []) {
    const found = await Promise.all(spellingsOf(typed, prefixes).map((text) => findAccounts(text, site, prefixes)));
    return { accounts: [...new Set(found.flatMap(({ accounts }) => accounts))], warnings: [...new Set(found.flatMap(({ warnings }) => warnings))] };
}

/**
 * Returns the one account that a text means. If that is in doubt, throws a `Question`.
 * @param {string} text
 * @param {string} site
 * @param {{ prefixes?: string[], unit?: string }} [cards] With `unit`, matches in that unit are preferred.
 */
export async function accountOf(text, site, { prefixes = [], unit } = {}) {
    if (/^\D.*@/.test(text)) return text;
    const { accounts: all, warnings } = await findAccounts(text, site, prefixes);
    if (text.includes('@') && all.includes(text)) return text;
    const inUnit = all.filter((account) => unitName(account) === unit);
    const accounts = inUnit.length ? inUnit : all;
    // A site's own account is listed without its home, and would raise the same question again.
    const choices = accounts.map((account) => nameAndHome(account).join('@'));
    /** @param {string} message */
    const question = (message) => new Question(message, choices);
    if (!accounts.length) {
        // The user may be allowed to pay into an account without being allowed to read it.
        if (text.includes('@')) return text;
        throw new Failed(404, [`Unknown account: ${text}.`, ...warnings, 'Check the number.'].join(' '));
    }
    if (accounts.length > 1) throw question(`${text} matches ${list(accounts)}. Which one do you mean?`);
    // Two sites do not draw the same long random number.
    if (warnings.length && nameAndHome(accounts[0])[1] !== site && !/\d{12}/.test(text)) {
        throw question(`Do you mean ${accounts[0]}? An unreachable site may have issued a card with the same number.`);
    }
    return accounts[0];
}
