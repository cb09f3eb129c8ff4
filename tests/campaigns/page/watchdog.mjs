// Limits the time of a whole test file. `--test-timeout` limits each test, but not a process that stays after its last one.

const LIMIT_MINUTES = 20;

setTimeout(() => {
    console.error(`${process.argv[1]} has not ended after ${LIMIT_MINUTES} minutes. Still open: ${process.getActiveResourcesInfo()}`);
    process.exit(1);
}, LIMIT_MINUTES * 60_000).unref();
