// The first page of a demo: the present state of the nodes, and each round of Paxos, slowly enough to follow.

import { ask, Failed } from './ask.js';
import { Bank } from './bank.js';
import { consoleOf, FIRST_SITE } from './demo.js';
import { count, el, list, pause, put, released, sleep } from './dom.js';
import { linkName, ShownSoFar, withMoments } from './moments.js';
import { narrate } from './narration.js';
import { outage } from './outage.js';
import { letThemPay, overspendButton, payForm } from './pay.js';
import { Player } from './player.js';
import { isCashier, readsAll } from './rights.js';
import { Scene, SHOWN_MAX } from './scene.js';
import { isCutOff, otherSites, STATES, votersOf } from './sites.js';

const LOOK_MS = 700;

/** A replay that begins this soon after a click is its result, and is brought onto the screen. */
const RESULT_WITHIN_MS = 6000;

/** Returns the state of a node that runs. In a demo, one that has just been revived does not respond yet. */
function stateOf(name, nodes) {
    const { state } = nodes[name];
    if (state === 'unreachable') return 'not responding';
    return state === 'ready' && isCutOff(name, nodes) ? 'offline' : STATES[state];
}

/** What a node does, or waits for. */
function doing(name, node, nodes) {
    if (node.state === 'unreachable') return 'Its accounts can pay again when it is back. Its log is safe on its disk, and may have more than was seen here.';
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

/** The view as it was left with a paused replay, for the same reader's return. */
let paused;

/** Returns the parts of the view that can outlive a visit. `clicked_ms` is the time of a click that awaits its replay. */
function sessionOf(rights) {
    const reader = JSON.stringify(rights);
    if (paused && paused.reader === reader) return paused;

    const [scene, player] = [new Scene(), new Player()];
    scene.stage.append(player.buttons);
    scene.talk.append(player.backlog);
    const theatre = el('div', { class: 'watch' }, scene.stage, scene.talk);
    return { reader, bank: new Bank(), scene, player, theatre, finished: [], shown: new ShownSoFar(), clicked_ms: 0 };
}

/** Returns the function that plays a replay when its turn comes. */
function showOf(replay, session) {
    const { bank, scene, player, theatre } = session;
    const story = narrate(replay);
    // The list of blocks may move on before the replay's turn.
    const block = bank.blocks.find(({ height }) => height === story.height);
    const steps = withMoments(replay, story.steps, block, session.shown);

    return async () => {
        if (Date.now() < session.clicked_ms + RESULT_WITHIN_MS) theatre.scrollIntoView({ block: 'nearest' });
        session.clicked_ms = 0;

        await scene.play(steps, `Replay: ${story.title}`, player, block);
        scene.settle();
    };
}

/**
 * Opens the page in `root`, and returns what closes it. Without `rights`, the units are unknown, so the page has no amounts
 * until `readRights` returns them.
 */
export function watch(root, { rights, demo, site }, readRights) {
    const session = sessionOf(rights);
    const { bank, scene, player, theatre, finished } = session;
    const others = el('div');
    let open = true;
    const noteClick = () => { session.clicked_ms = Date.now(); };

    const readStanding = async () => {
        const standing = demo ? await ask('/demo') : undefined;
        // The console of a killed site can show nothing, not even the button that brings the site back.
        if (demo && site !== FIRST_SITE && !standing.running.includes(site)) location.replace(consoleOf(FIRST_SITE, 'watch'));
        return standing;
    };
    const look = async () => {
        const answers = await troubled(async () => {
            if (await bank.look(readStanding, Boolean(rights))) player.reportGap();
        }, demo && 'The demo has ended. Start it again, and open the address that it prints.');
        // Without an answer, the page is outdated and its buttons would do nothing.
        root.inert = !answers;
        await released();
        scene.show(state());
        put(others, otherSites(bank.nodes));

        // Only a node that has lost its store starts again below a height that it had.
        for (const name of bank.names) if (bank.nodes[name].state === 'baby') session.shown.heights.delete(name);

        // The messages can be newer than the heights, which tell what blocks are read.
        finished.push(...bank.recording.take(performance.now()));
        const early = finished.findIndex((replay) => narrate(replay).height > bank.height);
        player.add(...finished.splice(0, early < 0 ? finished.length : early).map((replay) => showOf(replay, session)));
    };
    const order = async (path) => {
        noteClick();
        if (await troubled(() => ask(path, {}))) await look();
    };

    const state = () => {
        const [moment] = bank.moments;
        const homes = Object.entries(moment.nodes).map(([name, { up }]) => {
            const node = bank.nodes[name];
            const [text, action] = up ? [`Kill ${name}`, 'kill'] : [`Bring ${name} back`, 'revive'];
            return {
                name,
                state: stateOf(name, bank.nodes),
                says: bank.canSpend(name) + doing(name, node, bank.nodes),
                log: bank.log(name).slice(0, SHOWN_MAX),
                actions: demo ? [{ id: `power-${name}`, text, act: () => order(`/demo/nodes/${name}/${action}`) }] : [],
            };
        });
        const toggle = (ends) => order(`/demo/links/${ends.join('/')}/${moment.links[linkName(...ends)] === 'cut' ? 'heal' : 'cut'}`);
        return { moment, homes, blocks: bank.blocks, toggle: demo && toggle };
    };

    /** Returns true if a node has no majority, which may be the real reason for its refusal. */
    const lacksMajority = async (name) => {
        await look();
        return isCutOff(name, bank.nodes);
    };

    /** Returns the reason why a payment cannot reach this node, or ''. */
    const absenceOf = async (name) => {
        // The node may have been killed at the demo's prompt, or have returned, since the last look.
        if (demo) {
            const { nodes = [], running } = await ask('/demo').catch(() => ({}));
            return nodes.includes(name) && !running.includes(name) ? `${name} is off` : '';
        }
        const isUnreachable = () => bank.nodes[name]?.state === 'unreachable';
        if (isUnreachable()) await look();
        return isUnreachable() ? `${name} is unreachable` : '';
    };

    const again = async (ms, what) => {
        while (open) {
            await sleep(ms);
            if (!document.hidden && open) await what();
        }
    };
    const layOut = () => {
        // A replay must not scroll the refusal away.
        const onRefusal = () => { session.clicked_ms = 0; };
        const mayPay = rights?.debit.length > 0 && !isCashier(rights);
        const listeners = { onPay: noteClick, onApproval: (entry) => bank.noteApproval(entry), onRefusal };
        const form = mayPay && payForm(payers(rights, bank.names), bank.names, { rights, site, demo, absenceOf, lacksMajority, ...listeners });
        const hasExamples = demo && mayPay;

        root.classList.add('first');
        put(root,
            el('h1', {}, 'Paxos, live'), intro(demo), form && form.element,
            !rights && el('p', { class: 'notice' }, 'No node is ready. Payments and amounts appear when one is.'),
            theatre, hasExamples && el('p', { class: 'actions' }, overspendButton(bank, form), letThemPay(bank, again)),
            scene.homes, hasExamples && outage(), others, rights && readsAll(rights) && scene.chain);
        scene.revealStep();
        scene.reopenBlock();
    };
    const awaitRights = async () => {
        while (open && !rights) {
            await pause(LOOK_MS);
            if (open && Object.values(bank.nodes).some((node) => node.state === 'ready')) rights = await readRights();
        }
        session.reader = JSON.stringify(rights);
        if (open) layOut();
    };
    (async () => {
        await look();
        if (!open) return;

        layOut();
        again(LOOK_MS, look);
        if (!rights) await awaitRights();
    })();
    return () => {
        open = false;
        paused = player.isPaused ? session : undefined;
    };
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
