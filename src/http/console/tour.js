// A worked example for people who have never heard of Paxos. Real nodes have played it, and the reader goes through it
// step by step.

import { ask, keepTrying } from './ask.js';
import { el, sum } from './dom.js';
import { linkName, withMoments } from './moments.js';
import { narrate } from './narration.js';
import { Player } from './player.js';
import { Recording } from './rounds.js';
import { IS_PHONE, Scene } from './scene.js';

/** Each step shows what was played up to `at`, and plays that moment if it had messages. */
const STEPS = [
    { at: 0, title: 'Three sites, one ledger', text: [
        'Three sites share a ledger: A, B and C. Each has an account with 100, and a computer that keeps this account.',
        'There is no head office. Each computer holds the same history, a chain of blocks. A block is a list of payments. If somebody changes an old one, the others notice.'] },
    { at: 1, title: 'A site approves locally', text: [
        'A pays C 20. The computer of A sees that A has enough. It writes the payment into its log, a list on its own disk, and that is all: it is paid.',
        'No message was sent. This works just as well while the network is down.'] },
    { at: 4, title: 'The others do the same', text: [
        'A pays B 60, B pays A 70, and C pays A 50. Each payment is in the log of whoever paid. The others do not know about it yet.',
        'B does not know about the 60 from A yet, so it cannot spend them. That is how no money is spent twice.'] },
    { at: 5, title: 'A needs more funds', text: [
        'A wants to pay B 30, and can spend only 20. But B and C have paid A 120 meanwhile, which is in their logs. So A asks them. They agree in a few messages, by a method that is called Paxos.',
        'A asks whether it may write the next block. The others promise that, and send their logs. A puts all logs into one block, and they vote for it. Two votes of three are enough, and A has one itself.',
        'Now A has 140, pays 30, and keeps 110.'] },
    { at: 7, title: 'Local approvals again', text: [
        'B pays C 50, and C pays B 60. Both have enough, and ask nobody.'] },
    { at: 8, title: 'Any site can lead', text: [
        'B wants to pay A 60, and can spend only 40. So B leads this round. There is no boss who could be missing.',
        'If two sites begin at the same time, the one with the higher number leads, and the other waits. This number is called the ballot.'] },
    { at: 9, title: 'C fails in the middle', text: [
        'A wants to pay B 150, but has insufficient funds. B and C have promised to let A lead, and A sends its block to both. At this moment C fails, and the block does not reach it.',
        'A and B agree. Two of three are a majority, so the block counts without C.'] },
    { at: 10, title: 'Two go on', text: [
        'B wants to pay A 200, but has insufficient funds. It leads the next round with A alone, while C is still off.',
        'If one more failed, the last one could still pay what it has. Only new blocks would have to wait.'] },
    { at: 11, title: 'C comes back', text: [
        'C starts again. Its log and its chain are on its disk. It asks the others for the blocks that it missed, checks each one, and takes part again.'] },
    { at: 11, title: 'A customer shops everywhere', quiet: true, text: [
        'A customer of A also shops at B and C. Each site keeps a portion of her funds, its site balance, and approves her payments from that even while it is offline.',
        'If a site balance runs low, the site asks the others for more. What one site has, no other site can spend. So the last ticket is sold once.',
        'An offline site can also advance a small sum to a visitor, out of its own float. It collects the debt when it reconnects.'] },
    { at: 12, title: 'That is all', quiet: true, text: [
        'One more round has settled what was still in the logs. The three accounts have 300 together, as they had at the start.',
        'A site approves payments locally while its funds last. When it needs more, a majority of the sites agrees on one block of all payments. Nobody spends what is not there, and all end with the same history.'] },
];

export function tour(root, { rest, demo }) {
    const number = Math.min(Math.max(Number.parseInt(rest, 10) || 1, 1), STEPS.length);
    const { at, title, text, quiet } = STEPS[number - 1];
    const to = (other, label, id) => el('a', { class: 'button', id, href: `#/tour/${other}` }, label);
    const heading = el('h1', {}, title);
    const words = el('section', { class: 'words', tabindex: -1 },
        el('p', { class: 'hint' }, `Step ${number} of ${STEPS.length}`), heading, text.map((one) => el('p', {}, one)),
        number === STEPS.length && el('p', {}, el('a', { href: '#/watch' }, demo ? 'Now try it: pay, switch a site off, cut the network.' : 'See how the nodes of this cluster do it.')),
        el('p', { class: 'actions' }, number > 1 && to(number - 1, 'Back', 'back'), number < STEPS.length && to(number + 1, 'Next', 'next')));
    root.append(words);
    let open = true;
    (async () => {
        const trouble = root.appendChild(el('div'));
        const steps = await keepTrying(trouble, () => ask('/page/tour.json'));
        if (!open || !steps) return;
        trouble.remove();

        const openings = Object.entries(steps[0].nodes).map(([account, { settled }]) => ({ account, before_text: String(settled) }));
        const [scene, player] = [new Scene({ openings }), new Player()];
        // On a phone, a replay below the text would play off the screen.
        const theatre = el('div', { class: 'watch' }, scene.stage, scene.talk);
        if (IS_PHONE) heading.after(theatre);
        else root.append(theatre);
        root.append(scene.homes, scene.chain);
        words.focus({ preventScroll: true });

        const replay = !quiet && replayOf(steps, at);
        if (!replay) {
            scene.talk.hidden = true;
            scene.show(state(steps, at));
            return;
        }

        const story = narrate(replay);
        const block = steps[at].blocks.find((one) => one.height === story.height);
        scene.stage.append(player.buttons);
        player.add(async () => {
            scene.show(state(steps, at - 1));
            await scene.play(withMoments(replay, story.steps, block), story.title.replace(/^how/, 'How'), player, block);
            if (open) scene.settle(state(steps, at));
        });
    })();
    return () => { open = false; };
}

/** Returns the round or recovery of a step of the example, if it has one. Each round is for a payment that lacks funds. */
function replayOf(steps, at) {
    const { messages, nodes } = steps[at];
    const polls = [Math.max(0, at - 1), at].map((one) => state(steps, one).moment);
    const names = Object.keys(nodes);
    const recording = new Recording();
    for (const name of names) {
        // The only recovery of the example follows a restart.
        recording.markOff(name);
        const sent = messages.filter(({ from }) => from === name);
        recording.add(sent.map((message, index) => ({ ...message, number: index + 1, cause: 'funds', polls })), names);
    }

    // The second call ends the wait for answers that never come.
    const replays = [...recording.take(0), ...recording.take(Infinity)];
    return replays.findLast(({ own }) => own.some(({ name }) => name === 'COMMIT' || name === 'R_BLOCKS_REQ'));
}

/** How things stood after a step of the example. */
function state(steps, at) {
    const names = Object.keys(steps[at].nodes);
    const isUp = (name) => steps[at].nodes[name] !== null;
    const lastSeen = (name) => steps.slice(0, at + 1).findLast(({ nodes }) => nodes[name]).nodes[name];

    const nodes = names.map((name) => [name, { up: isUp(name), height: lastSeen(name).height, waiting: lastSeen(name).log.length }]);
    const links = names.flatMap((one, index) => names.slice(index + 1).map((other) => [linkName(one, other), isUp(one) && isUp(other) ? 'up' : 'down']));
    return {
        moment: { nodes: Object.fromEntries(nodes), links: Object.fromEntries(links) },
        homes: names.map((name) => ({
            name,
            says: isUp(name) ? `${name} can spend ${sum(lastSeen(name).spendable)}.` : 'What it has written is on its disk.',
            log: lastSeen(name).log,
        })),
        blocks: steps.slice(0, at + 1).flatMap((step) => step.blocks),
    };
}
