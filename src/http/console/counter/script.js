// @ts-check
// A script is a generator that describes one task from top to bottom, such as a sale. It does no I/O: it yields each
// call to the world and each question to the cashier, gets the reply, and returns the result to show.

import { Failed } from '../failure.js';

/**
 * Returns what a job does next. The script starts over with the recorded replies, so a state never changes in place.
 * @param {Counter.Job} job
 */
export function replay({ script, replies }) {
    const running = orFailure(script());
    let next = running.next();
    for (const reply of replies) next = 'failure' in reply ? running.throw(reply.failure) : running.next(reply.value);
    return next.value;
}

/**
 * @template {keyof Counter.Ports} Port
 * @param {Port} port
 * @param {Parameters<Counter.Ports[Port]>} args
 * @returns {Counter.Script<ReturnType<Counter.Ports[Port]>>}
 */
export function* call(port, ...args) {
    return /** @type {ReturnType<Counter.Ports[Port]>} */ (yield { port, args });
}

/**
 * Shows a message with a button for each choice, and returns the value of the one that is pressed.
 * @template Value
 * @param {Counter.Message} message
 * @param {Record<string, Value>} choices
 * @returns {Counter.Script<Value>}
 */
export function* choose(message, choices) {
    const actions = Object.fromEntries(Object.entries(choices).map(([label, answer]) => [label, { answer }]));
    return /** @type {Value} */ (yield { prompt: { ...message, actions } });
}

/**
 * Ends the script unless the cashier agrees.
 * @type {(title: string, text: string, yes: string) => Counter.Script<void>}
 */
export function* confirm(title, text, yes) {
    const agrees = yield* choose({ kind: 'question', title, text }, { [yes]: true, Cancel: false });
    if (!agrees) throw cancelled();
}

/**
 * Returns the one of several things that the cashier means, or ends the script if she means none.
 * @template Value
 * @param {string} text
 * @param {Record<string, Value>} choices
 * @returns {Counter.Script<Value>}
 */
export function* pick(text, choices) {
    /** @type {Record<string, Value | false>} */
    const answers = { ...choices, Cancel: false };
    const answer = yield* choose({ kind: 'question', title: '', text }, answers);
    if (answer === false) throw cancelled();
    return answer;
}

export const cancelled = () => new Failed(400, 'Nothing was paid or changed.');

/**
 * Returns the failure of a script instead of throwing it.
 * @template Value
 * @param {Counter.Script<Value>} script
 * @returns {Counter.Script<Value | Failed>}
 */
export function* caught(script) {
    try {
        return yield* script;
    } catch (error) {
        if (error instanceof Failed) return error;
        throw error;
    }
}

/**
 * Turns the failure of a script into its result.
 * @type {(script: Counter.Script<Counter.Message>) => Counter.Script<Counter.Message>}
 */
function* orFailure(script) {
    const result = yield* caught(script);
    return result instanceof Failed ? result.asResult() : result;
}
