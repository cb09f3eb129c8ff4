// @ts-check
// Tables with filters, pages and a download.

import { ask, download, Failed, failure, RETRY_MS } from './ask.js';
import { dayOf, monthsUpTo, nowMs, periodName } from './days.js';
import { el, grouped, lineUp, moment, pause, placeInHistory, put } from './dom.js';
import { valuesOf } from './forms.js';
import { readOwnSite } from './sites.js';
import { notice, warn, warningsOf } from './warnings.js';

/** Number of rows on a page. */
export const ROWS = 25;

/** Pause in typing after which a list is read again. */
const TYPING_MS = 250;

/**
 * Follows the link in a row's title when the row is clicked, unless the click is for another link or selects text.
 * @param {{ target: Element, currentTarget: Element }} event
 */
function openRow({ target, currentTarget: row }) {
    if (target.closest('a, button') || String(getSelection())) return;
    /** @type {HTMLElement | null} */ (row.querySelector('.title a'))?.click();
}

/**
 * @template Row
 * @param {Column<Row>[]} columns
 * @param {Row} row
 */
export const tableRow = (columns, row) => el('tr', { click: openRow },
    columns.map(({ head, role, cell }) => el('td', { class: role, 'data-head': head }, cell(row))));

/**
 * @template Row
 * @param {Column<Row>[]} columns
 * @param {Row[]} rows
 */
export const table = (columns, rows) => lineUp(el('table', { class: 'list' },
    el('thead', {}, el('tr', {}, columns.map(({ head, role }) => el('th', { scope: 'col', class: role }, head)))),
    el('tbody', {}, rows.map((row) => tableRow(columns, row)))));

/** @type {(text: string, kind?: string) => HTMLElement} */
export const badge = (text, kind = '') => el('span', { class: `badge ${kind}` }, text);

/** @type {(title: string, figure: string, detail?: unknown) => HTMLElement} */
export const tile = (title, figure, detail) => el('div', { class: 'tile' }, el('h2', {}, title),
    el('strong', {}, figure.replaceAll('\u00a0', ' ')), el('small', {}, detail));

/**
 * Reads one page of `/v1/accounts` or `/v1/payments`. A node may send fewer rows than there are, so it is asked again.
 * @template Row
 * @param {'accounts' | 'payments'} name
 * @param {Record<string, string>} parameters
 * @param {Record<string, string>} position
 * @returns {Promise<Page<Row>>}
 */
export async function readPage(name, parameters, position, count = ROWS) {
    /** @type {Page<Row>} */
    const page = { rows: [], next: position };
    while (page.next && page.rows.length < count) {
        const told = await ask(`/v1/${name}?${new URLSearchParams({ ...parameters, ...page.next, count: String(count - page.rows.length) })}`);
        page.rows.push(...told[name]);
        page.next = told.next && (name === 'accounts' ? { after: told.next, seen: told.height } : { before: told.next });
        page.warnings = warningsOf(...page.warnings ?? [], told);
    }
    return page;
}

/**
 * Returns one page of rows that are all in memory.
 * @template Row
 * @param {Row[]} rows
 * @param {Record<string, string>} position
 * @returns {Page<Row>}
 */
export function slice(rows, { skip = '0' }) {
    const end = Number(skip) + ROWS;
    return { rows: rows.slice(Number(skip), end), next: end < rows.length ? { skip: String(end) } : null };
}

/**
 * Returns the form with the filters of a list. The address keeps their values, for a reload and for the way back.
 * @type {(fields: unknown[], query: URLSearchParams, changed: () => void) => HTMLFormElement}
 */
function filterForm(fields, query, changed) {
    let timer = 0;
    const [address] = location.hash.split('?');
    const apply = () => {
        clearTimeout(timer);
        if (!form.isConnected || location.hash.split('?')[0] !== address || !form.checkValidity()) return;
        const chosen = new URLSearchParams(Object.entries(valuesOf(form)).filter(([, value]) => value));
        history.replaceState(history.state, '', `${address}${String(chosen) && `?${chosen}`}`);
        changed();
    };
    const form = el('form', { class: 'filters', role: 'search', 'aria-label': 'Filters',
        input: () => {
            clearTimeout(timer);
            timer = setTimeout(apply, TYPING_MS);
        },
        submit: (/** @type {Event} */ event) => {
            event.preventDefault();
            apply();
        } }, fields.flat(), el('button', { hidden: true }, 'Search'));
    for (const input of form.querySelectorAll('input, select')) {
        if (!query.has(input.name)) continue;
        input.value = query.get(input.name);
        input.closest('details')?.setAttribute('open', '');
    }
    return form;
}

function usualPeriods() {
    const today = dayOf(nowMs());
    return { 'Today': [today, today], ...monthsUpTo(today) };
}

/** Returns buttons that fill the fields `first` and `last` of their form with a usual period. */
export const periodButtons = () => el('p', { class: 'periods' }, Object.keys(usualPeriods()).map((name, number) => el('button', {
    type: 'button',
    click: async (/** @type {{ target: { form: HTMLFormElement } }} */ { target: { form } }) => {
        const choose = () => {
            [form.first.value, form.last.value] = Object.values(usualPeriods())[number];
            form.requestSubmit();
        };
        const today = dayOf(nowMs());
        choose();

        // This page's clock stands still while its device sleeps, and any answer of the node corrects it.
        await readOwnSite().catch(() => {});
        if (dayOf(nowMs()) !== today && form.isConnected) choose();
    },
}, name)));

/** Returns the form of CSV that a spreadsheet in the user's language opens. */
export const csvDialect = () => ((1.5).toLocaleString().includes(',') ? 'excel-semicolon' : 'excel');

/**
 * Returns a spreadsheet's CSV file with only the wanted rows, which keep their bytes.
 * @type {(file: Blob, isWanted: (row: Record<string, string>) => boolean) => Promise<Blob>}
 */
async function withRows(file, isWanted) {
    // Separators and line ends within quotes belong to a cell.
    const [header = '', ...rows] = (await file.text()).match(/(?:"[^"]*"|[^"\n])+\n?/g) ?? [];
    const separator = header.includes(';') ? ';' : ',';
    const cell = new RegExp(`((?:"[^"]*"|[^"${separator}])*)${separator}`, 'g');
    const cellsOf = (/** @type {string} */ row) => [...(row + separator).matchAll(cell)].map(([, text]) => text.replaceAll('"', '').trim());

    const titles = cellsOf(header);
    const wanted = rows.filter((row) => isWanted(Object.fromEntries(cellsOf(row).map((text, column) => [titles[column], text]))));
    // Reading has removed the byte order mark, by which a spreadsheet recognises UTF-8.
    return new Blob(['\ufeff', header, wanted.join('')], { type: file.type });
}

/**
 * Returns the filters other than the days as parts of a file name.
 * @param {Record<string, string>} values
 */
const scopeOf = (values) => Object.entries(values).filter(([name, value]) => value && name !== 'first' && name !== 'last')
    .map(([name, value]) => `${name}-${value.replace(/[^\p{L}\p{N}@.-]/gu, '_').slice(0, 64)}`);

/**
 * Returns a button that downloads a list for a spreadsheet.
 * @param {Csv} csv
 * @param {() => Record<string, string>} values Returns the filters, which name the file. `first` and `last` are days.
 */
export function downloadButton({ list, name = list, parameters, rowFilter }, values, text = 'Download CSV') {
    const problem = el('span', { role: 'alert', hidden: true });
    const button = el('button', { click: async () => {
        const chosen = values();
        const isWanted = rowFilter?.(chosen);
        const days = periodName(chosen.first, list === 'report' ? chosen.last || chosen.first : chosen.last);
        button.disabled = true;
        problem.hidden = true;
        try {
            const path = `/v1/${list}.csv?${new URLSearchParams({ ...await parameters(chosen), for: csvDialect() })}`;
            warn(problem, await download(path, `${[name, ...scopeOf(chosen), days].join('-')}.csv`, isWanted && ((file) => withRows(file, isWanted))));
        } catch (error) {
            if (!(error instanceof Failed)) throw error;
            warn(problem, error.message);
        }
        button.disabled = false;
    } }, text);
    return [button, problem];
}

/**
 * Returns a list with filters and pages. It does not follow the ledger, so it shows when it was read.
 * @template Row
 * @param {object} list
 * @param {unknown[]} list.filters Fields, which begin with their values in `query`.
 * @param {URLSearchParams} list.query
 * @param {(values: Record<string, string>, position: Record<string, string>, isPaging: boolean) => Promise<Page<Row>>} list.read
 * @param {(rows: Row[]) => unknown} list.show
 * @param {(values: Record<string, string>) => unknown} list.empty Returns the text for a list without rows.
 * @param {Csv} [list.csv]
 * @param {() => void} [list.refresh] Reads a view again that has more than this list.
 */
export function pagedList({ filters, query, read, show, empty, csv, refresh }) {
    const [rows, warning, place] = [el('div', { class: 'rows' }), notice(), el('span', { role: 'status' })];
    const visited = placeInHistory();
    /** @type {Record<string, string>[]} The position of each page up to the one that follows. */
    const positions = visited.positions ??= [{}];
    let [number, turns] = [0, 0];
    const turn = async (/** @type {number} */ to, isPaging = false) => {
        const mine = (turns += 1);
        const values = valuesOf(form);
        rows.ariaBusy = 'true';
        const page = await read(values, positions[to], isPaging).catch((/** @type {Error} */ error) => error);
        // An answer to earlier filters may arrive after a later one.
        if (mine !== turns) return;
        rows.ariaBusy = 'false';
        number = to;
        visited.page = to;
        previous.disabled = to === 0;
        if (page instanceof Error) {
            next.disabled = true;
            put(place);
            put(time);
            put(rows, failure(page));
            warn(warning);
            if (page instanceof Failed && page.isTemporary) pause(RETRY_MS).then(() => mine === turns && rows.isConnected && turn(to));
            return;
        }
        if (!isPaging || !time.textContent) put(time, `As of ${moment(nowMs())} `);
        positions[to + 1] = page.next ?? {};
        next.disabled = !page.next;
        for (const part of [previous, place, next]) part.hidden = to === 0 && !page.next;
        put(place, page.rows.length > 0 && `${grouped(to * ROWS + 1)} to ${grouped(to * ROWS + page.rows.length)}`);
        put(rows, page.rows.length ? show(page.rows) : el('p', { class: 'empty' }, empty(values)));
        warn(warning, ...page.warnings ?? []);
        if (rows.getBoundingClientRect().top < 0) rows.scrollIntoView();
    };
    const form = filterForm(filters, query, () => turn(0));
    const previous = el('button', { disabled: true, click: () => turn(number - 1, true) }, 'Previous');
    const next = el('button', { disabled: true, click: () => turn(number + 1, true) }, 'Next');
    const time = el('span');
    const age = ageLine(time, refresh ?? (() => turn(0)));
    const save = csv && downloadButton(csv, () => valuesOf(form));
    turn(visited.page ?? 0);
    return { form, age, element: el('section', {}, form, age, warning, rows, el('p', { class: 'pager' }, previous, place, next, save)) };
}

/**
 * Returns the line of a view that does not follow the ledger, with the time of its reading and a button to read it again.
 * @type {(time: unknown, refresh: () => void) => HTMLElement}
 */
export const ageLine = (time, refresh) => el('p', { class: 'as-of' }, time, el('button', { class: 'small', click: refresh }, 'Refresh'));
