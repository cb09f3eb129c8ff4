// @ts-check
// The consoles of a demo's sites. Each has its own port, so the browser keeps their orders and accounts apart.

import { el } from './dom.js';

/** @type {Record<string, number>} */
const PORTS = JSON.parse(document.body.dataset.demo ?? '{}');

/** The site whose console works while any node runs. */
export const [FIRST_SITE] = Object.keys(PORTS);

/** @type {(site: string, view: string) => string} */
export const consoleOf = (site, view) => `http://${location.hostname}:${PORTS[site]}/#/${view}`;

/**
 * Returns links to a view at each site.
 * @type {(own: string, view: string) => HTMLElement}
 */
export const consoleLinks = (own, view) => el('span', { class: 'consoles' }, 'Console of', Object.keys(PORTS)
    .map((site) => el('a', { href: consoleOf(site, view), 'aria-label': `Console of site ${site}`, 'aria-current': site === own && 'true' }, site)));
