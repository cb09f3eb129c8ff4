// Reads the diagram of Watch and the tour, and checks it against the words of the step that it illustrates.

import assert from 'node:assert/strict';

/** Runs in the browser. */
export function readDiagram() {
    const all = (selector) => [...document.querySelectorAll(`.stage ${selector}`)];
    const nodes = all('.node').map((node) => {
        const facts = [...node.querySelectorAll('.fact')].map(({ textContent }) => textContent).join();
        // A node that was off when the page was opened has no height.
        const height = facts.includes('height') ? Number(/height (\d+)/.exec(facts)[1]) : null;
        const log = Number(/(\d+) in log/.exec(facts)?.[1] ?? 0);
        return [node.dataset.node, { up: node.classList.contains('up'), height, log }];
    });
    const links = all('[data-link]').map((link) => [link.dataset.link, link.classList[1]]);
    return { nodes: Object.fromEntries(nodes), links: Object.fromEntries(links) };
}

const namesIn = (text) => text.match(/\b[ABC]\b/g);

/** Checks that no node is drawn lower than in any earlier step of some replays. */
export function checkHeights(replays) {
    const reached = {};
    for (const { title, steps } of replays) {
        for (const [name, , { nodes }] of steps) {
            for (const [node, { height }] of Object.entries(nodes).filter(([, one]) => one.height !== null)) {
                assert.ok(height >= (reached[node] ?? 0), `${node} falls from ${reached[node]} to ${height} at ${name} of "${title}"`);
                reached[node] = height;
            }
        }
    }
}

/** Returns the nodes that a diagram shows as off, and the links that it shows as cut. */
const faultsIn = ({ nodes, links }) => [
    ...Object.keys(nodes).filter((node) => !nodes[node].up),
    ...Object.keys(links).filter((link) => links[link] === 'cut'),
];

/** Checks replays that have happened while exactly these nodes were off, and these links were cut. */
export function checkFaults(replays, faults) {
    for (const { title, steps } of replays) {
        for (const [, text, diagram] of steps) {
            const [drawn, place] = [faultsIn(diagram), `in "${text}" of "${title}": ${JSON.stringify(diagram)}`];
            assert.ok(drawn.every((fault) => faults.includes(fault)), `a repaired fault is drawn ${place}`);

            const [, actor, peers] = /(\w) (?:asks|proposes|must propose).*It cannot reach ([^.]+)\./.exec(text) ?? [];
            const reasons = peers ? namesIn(peers).flatMap((peer) => [peer, [actor, peer].sort().join(' ')]) : [];
            assert.ok(reasons.every((one) => !faults.includes(one) || drawn.includes(one)), `the reason is missing ${place}`);
        }
    }
}

/** Checks replays that have begun after the first of some faults was repaired. The last one has begun after all were. */
export function checkRepairs(replays, [, ...later]) {
    let left = later;
    for (const { title, steps } of replays) {
        for (const [, text, diagram] of steps) {
            const drawn = faultsIn(diagram);
            assert.ok(drawn.every((fault) => left.includes(fault)), `${drawn} came back in "${text}" of "${title}"`);
            left = drawn;
        }
    }
    assert.deepEqual(left, []);
}

/** Checks the steps of one replay, each of which is its name, its text and its diagram. */
export function checkDiagrams({ title, steps }) {
    const words = steps.map(([, text]) => text).join(' ');
    const [, actor] = /\b(\w) (?:asks|proposes|must propose|has restarted|has learned)/.exec(words);
    const made = Number(/block (\d+) was made/.exec(title)?.[1]);
    // A round that finds earlier votes overlaps with a rival, whose replay may already have shown a peer with the block.
    const lead = Number(words.includes('earlier vote'));

    for (const [name, text, { nodes, links }] of steps) {
        const linkTo = (peer) => links[[actor, peer].sort().join(' ')];
        const talks = (peer) => assert.deepEqual([nodes[actor].up, nodes[peer].up, linkTo(peer)], [true, true, 'up']);
        const takePart = (peers) => namesIn(peers).forEach((peer) => {
            talks(peer);
            assert.ok([0, lead].includes(nodes[peer].height - nodes[actor].height), `${peer} has another height`);
        });

        const checks = [
            [/(\w) has entries in its log/g, (node) => assert.ok(nodes[node].log > 0)],
            [/It cannot reach ([^.]+)\./g, (peers) => namesIn(peers).forEach((peer) => assert.notEqual(linkTo(peer), 'up'))],
            [/^([^.]+) (?:promises? to accept|votes? for the block|ha(?:s|ve) payments to settle)/g, takePart],
            [/^([^.]+) promises? .*logs? (?:are|is) empty/g, (peers) => namesIn(peers).forEach((peer) => assert.equal(nodes[peer].log, 0))],
            [/(\w) proposes block (\d+) with (\d+)/g, (node, height, entries) => {
                assert.equal(nodes[node].height, height - 1);
                assert.ok(Object.values(nodes).reduce((all, { log }) => all + log, 0) >= entries);
            }],
            [/block (\d+) is final/g, (height) => assert.equal(nodes[actor].height, Number(height))],
            [/(\w) (?:refuses, because|lacks earlier blocks)/g, talks],
            [/(\w) refuses, because it already has block (\d+)/g, (node, height) => assert.ok(nodes[node].height >= height)],
            [/(\w) lacks earlier blocks/g, (node) => assert.ok(nodes[node].height < nodes[actor].height)],
            [/(\w) has decided block (\d+)/g, (node, height) => assert.ok(nodes[node].height >= height)],
            [/(\w) went off/g, (node) => assert.ok(!nodes[node].up)],
            [/(\w) is at height (\d+)/g, (node, height) => {
                talks(node);
                const [, later = height] = new RegExp(`${node} has reached height (\\d+)`).exec(text) ?? [];
                assert.equal(nodes[node].height, Number(later));
            }],
            [/(\w) sends blocks? \d+/g, talks],
        ];
        try {
            for (const [pattern, check] of checks) for (const [, ...parts] of text.matchAll(pattern)) check(...parts);

            // These words hold for every step, also for those before them.
            const [, first] = /asks \w for blocks? (\d+)/.exec(words) ?? [];
            if (first) assert.equal(nodes[actor].height, first - 1);
            for (const [, node, entries] of words.matchAll(/(\w) shows (\d+)/g)) assert.equal(nodes[node].log, Number(entries));
            for (const [node, { height }] of Object.entries(nodes)) {
                const limit = node === actor ? made : made + lead;
                if (made && !(name === 'COMMIT' && node === actor)) assert.ok(height < limit, `${node} has the block too early`);
            }
        } catch (error) {
            error.message += `\nin the diagram of "${text}": ${JSON.stringify({ nodes, links })}`;
            throw error;
        }
    }
}
