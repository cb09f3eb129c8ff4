// The first page of a demo: the present state of the nodes, and each round of Paxos, slowly enough to follow.

import { ask, Failed } from './ask.js';
import { Bank } from './bank.js';
import { consoleOf, FIRST_SITE } from './demo.js';
import { count, el, list, put, released, sleep } from './dom.js';
import { outage } from './outage.js';
import { letThemPay, payForm } from './pay.js';
import { isCashier, readsAll } from './rights.js';
import { paxos, recovery } from './rounds.js';
import { Pace, Scene, SHOWN_MAX } from './scene.js';
import { isCutOff, otherSites, STATES, votersOf } from './sites.js';

const LOOK_MS = 700;

/** What a node does, or waits for. */
function doing(name, node, nodes) {
    if (node.state === 'unreachable') return 'Its accounts can pay again when it is back. Its log is safe on its disk.';
    const missing = votersOf(nodes).filter((other) => other !== name && !node.peers_up.includes(other));
    if (node.state === 'stopped') return `It has stopped: ${node.reason}.`;
    if (node.state !== 'ready') return missing.length ? `It waits for ${list(missing)}.` : `It fetches what it missed${node.behind ? `: ${count(node.behind, 'block')}` : ''}.`;
    if (isCutOff(name, nodes)) return `It cannot reach ${list(missing)}. It keeps approving payments while its funds last, but cannot settle them.`;
    if (missing.length) return `It cannot reach ${list(missing)}.`;
    return node.reason ? `${node.reason}.` : '';
}

/** @type {(demo: boolean) => HTMLElement} */
const intro = (demo) => el('p', { class: 'intro' },
    'Each circle is a node, which approves its site’s payments locally. The nodes then use Paxos to agree on a block that settles them. ',
    el('a', { href: '#/tour' }, 'Take the tour'), demo ? ', or pay, kill a node, and click a link to cut or heal it. No money is lost.' : '.');

/** Opens the page in `root`, and returns what closes it. */
export function watch(root, { rights, demo, site }) {
    const [bank, scene, pace] = [new Bank(), new Scene(), new Pace()];
    const others = el('div');
    // `explained` is the last block that was explained, and `subject` the one that is being explained.
    let [open, explained, subject, standing] = [true, null, null, null];

    const look = async () => {
        const answers = await troubled(async () => {
            if (demo) standing = await ask('/demo');
            // The console of a killed site can show nothing, not even the button that brings the site back.
            if (demo && site !== FIRST_SITE && !standing.running.includes(site)) location.replace(consoleOf(FIRST_SITE, 'watch'));
            await bank.look(standing);
        }, demo && 'The demo has ended. Start it again, and open the address that it prints.');
        // Without an answer, the page is outdated and its buttons would do nothing.
        root.inert = !answers;
        explained ??= bank.height && bank.height - 1;
        await released();
        scene.show(state());
        put(others, otherSites(bank.nodes));
    };
    const order = (path, body = {}) => async () => {
        if (await troubled(() => ask(path, body))) await look();
    };

    const state = () => {
        // Sites without a vote are too many to draw.
        const names = votersOf(bank.nodes);
        const nodes = names.map((name) => {
            const node = bank.nodes[name];
            const up = node.state !== 'unreachable';
            const moving = subject?.entries.filter((entry) => entry.origin === name).slice(0, SHOWN_MAX);
            const actions = standing ? [up
                ? { id: `power-${name}`, text: `Kill ${name}`, act: order(`/demo/nodes/${name}/kill`) }
                : { id: `power-${name}`, text: `Bring ${name} back`, act: order(`/demo/nodes/${name}/revive`) }] : [];
            return {
                name, up, actions, moving, state: node.state === 'ready' && isCutOff(name, bank.nodes) ? 'offline' : STATES[node.state],
                says: bank.canSpend(name) + doing(name, node, bank.nodes),
                log: bank.log(name).slice(0, SHOWN_MAX), waiting: node.log ?? 0,
            };
        });
        return { nodes, links: links(names), blocks: bank.blocks, subject };
    };
    const links = (names) => names.flatMap((one, at) => names.slice(at + 1).map((other) => {
        const cut = standing?.cut.some((link) => link.join() === [one, other].join());
        const toggle = standing && order(`/demo/links/${one}/${other}/${cut ? 'heal' : 'cut'}`);
        return { ends: [one, other], cut, up: bank.hear(one, other), toggle };
    }));

    const sampled = el('p', { class: 'hint', role: 'status' });
    /** Plays the newest round that was not played, if there is one. */
    const explain = async () => {
        await released();
        const caughtUp = recovery(bank.messages);
        if (caughtUp.length) {
            bank.messages = bank.messages.filter((one) => !caughtUp.some((phase) => phase.messages.includes(one)));
            sampled.textContent = '';
            await scene.play(caughtUp, `Replay: how ${caughtUp.at(-1).messages[0].to} caught up`, pace);
            return;
        }
        const { height } = bank;
        const block = bank.blocks.find((one) => one.height === height);
        const phases = paxos(bank.messages, height, bank.votersOfNewestBlock);
        if (height <= explained || (readsAll(rights) && !block) || !phases.length) return;
        const left = height - explained - 1;
        sampled.textContent = left > 0 ? `${count(left, 'block')} before this one ${left === 1 ? 'is' : 'are'} not replayed: there were too many.` : '';
        [explained, subject] = [height, block];
        scene.show(state());
        await scene.play(phases, `Replay: how block ${height} was made`, pace, block?.entries);
        await released();
        subject = null;
        scene.settle(state(), block);
    };

    const again = async (ms, what) => {
        while (open) {
            await sleep(ms);
            if (!document.hidden && open) await what();
        }
    };
    (async () => {
        await look();
        if (!open) return;
        scene.stage.append(el('p', { class: 'actions' }, pace.buttons(), ...(demo ? [letThemPay(bank, again)] : [])), sampled);
        root.classList.add('first');
        const mayPay = rights.debit.length > 0 && !isCashier(rights);
        put(root,
            el('h1', {}, 'Paxos, live'), intro(demo),
            mayPay && payForm(payers(rights, bank.names), bank.names, { rights, site, demo }),
            el('div', { class: 'watch' }, scene.stage, scene.talk),
            demo && outage(), scene.homes, others, readsAll(rights) && scene.chain);
        again(LOOK_MS, look);
        again(100, explain);
    })();
    return () => { open = false; };
}

/** For how long it is shown at least why something could not be done. */
const SHOWN_MS = 4000;
let shownUntil = 0;

/** Whether something could be done; if not, it is shown why, or `gone` if nobody is there any more. */
async function troubled(what, gone) {
    const trouble = document.getElementById('trouble');
    try {
        await what();
        if (Date.now() > shownUntil) trouble.hidden = true;
        return true;
    } catch (error) {
        if (!(error instanceof Failed)) throw error;
        trouble.textContent = (error.status === 0 && gone) || error.message;
        trouble.hidden = false;
        shownUntil = Date.now() + SHOWN_MS;
        return false;
    }
}

/** The accounts from which the reader may pay, as far as they are named: first those, then the nodes' own. */
function payers(rights, names) {
    const named = rights.debit.filter((account) => !account.includes('*'));
    return [...new Set([...named, ...names])].filter((account) => !rights.except.includes(account));
}
