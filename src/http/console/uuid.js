// @ts-check
// Finds the accounts of a customer by the UUID in their names.

import { Failed } from './ask.js';
import { readPage } from './list.js';

/** Maximum number of accounts in one list of payments. */
export const ACCOUNTS_MAX = 64;

/** @param {string} text */
export const uuidIn = (text) => /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{32}/i.exec(text)?.[0];

/** @param {string} text */
export const isUuid = (text) => uuidIn(text) === text;

/**
 * Returns all accounts that contain a UUID. Throws if there is none.
 * @type {(uuid: string) => Promise<ListedAccount[]>}
 */
export async function accountsOfCustomer(uuid) {
    /** @type {Page<ListedAccount>} */
    const { rows } = await readPage('accounts', { contains: uuid }, {}, ACCOUNTS_MAX + 1);
    if (!rows.length) throw new Failed(404, `No account contains ${uuid}. A new one is listed once it is settled.`);
    if (rows.length > ACCOUNTS_MAX) throw new Failed(400, `More than ${ACCOUNTS_MAX} accounts contain ${uuid}. Search for a part of it to list them.`);
    return rows;
}
