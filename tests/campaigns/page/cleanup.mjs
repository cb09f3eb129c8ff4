// Ends what a test has started.

const stacks = new WeakMap();

/**
 * Runs `step` when the test has ended, before all steps that were added earlier, so a node stops before its directory is
 * removed. `test.after` has the opposite order, and skips the remaining steps after an error, which leaves processes running.
 */
export function atEnd(test, step) {
    if (!stacks.has(test)) {
        stacks.set(test, new AsyncDisposableStack());
        test.after(() => stacks.get(test).disposeAsync());
    }
    stacks.get(test).defer(step);
}
