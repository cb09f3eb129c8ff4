// @ts-check
// The permissions of the user. The console offers only what the node would allow.

/**
 * Returns the name and the home of an account. A site's part counts as its account.
 * @param {string} account
 */
export const nameAndHome = (account) => account.replace(/^(.+)\.\.([^@]+)@.+$/, '$1@$2').replace(/^[^@]+$/, '$&@$&').split('@');

/**
 * Returns true if one of the patterns covers the account.
 * @param {string[]} patterns
 * @param {string} account
 */
function covers(patterns, account) {
    const [name, home] = nameAndHome(account);
    return patterns.map(nameAndHome).some(([granted, at]) => (at === '*' || at === home)
        && (granted.endsWith('*') ? name.startsWith(granted.slice(0, -1)) : name === granted));
}

/** @type {(rights: Rights, account: string) => boolean} */
export const mayRead = (rights, account) => covers([...rights.read, ...rights.debit], account) && !covers(rights.except, account);

/** @type {(rights: Rights, account: string) => boolean} */
export const mayDebit = (rights, account) => covers(rights.debit, account) && !covers(rights.except, account);

/** @type {(rights: Rights, account: string) => boolean} */
export const mayOpen = (rights, account) => covers(rights.open, account) && !covers(rights.except, account);

/** @type {(rights: Rights, account: string) => boolean} */
export const mayFreeze = (rights, account) => rights.freeze || (covers(rights.freeze_accounts, account) && !covers(rights.except, account));

/** @type {(rights: Rights, account: string) => boolean} */
export const maySchedule = (rights, account) => covers(rights.schedule, account) && !covers(rights.except, account);

/**
 * Returns true if an account or a pattern has one of the names that `paxbank invite` gives to a shop's own accounts.
 * @param {string} account
 */
export const hasShopName = (account) => ['sales', 'cash', 'float'].includes(nameAndHome(account)[0]);

/**
 * Returns true if some patterns cover more than the accounts of a shop, and so may cover a customer's card.
 * @param {string[]} patterns
 */
export const coverCards = (patterns) => !patterns.every(hasShopName);

/** @param {Rights} rights */
export const readsAny = (rights) => rights.read.length + rights.debit.length > 0;

/** @param {Rights} rights */
export const readsAll = (rights) => rights.read.includes('*@*') && !rights.except.length;

/**
 * Returns true for the token of a till, and for any other that takes payments but sees only a part of the ledger.
 * @param {Rights} rights
 */
export const isCashier = (rights) => Boolean(rights.till) || (rights.debit.some((pattern) => /^[^@]+\*@/.test(pattern)) && !readsAll(rights));

/**
 * Returns true for a cashier, and for anybody whom the counter has sent to this page. Only the counter presets loads as
 * cash, so no other page lets such a user load or pay out a card.
 * @param {Visit} visit
 */
export const worksAtCounter = ({ rights, query }) => rights.debit.length > 0 && (isCashier(rights) || query.has('counter'));
