// Ends a test file that is still running long after its last test. Load it with `node --import`.
//
// If an `after` hook throws, the rest of it is skipped, and an open browser then keeps the process alive for ever.
// `--test-force-exit` would also end it, but can truncate the JUnit report.
import { after } from 'node:test';

const TEARDOWN_LIMIT_MS = Number(process.env.TEARDOWN_LIMIT_MS ?? 120_000);

function abandon() {
  console.error(`still running ${TEARDOWN_LIMIT_MS} ms after the last test: ${process.getActiveResourcesInfo()}`);
  process.exit(1);
}

// This hook is registered before the file's own, so it runs even if one of them throws. It runs whenever no test
// is queued, so a file must declare all its tests without a top-level `await` between them.
after(() => {
  setTimeout(abandon, TEARDOWN_LIMIT_MS).unref();
});
