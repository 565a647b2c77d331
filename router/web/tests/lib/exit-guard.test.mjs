// The guard against a test file that never exits. The `web` stage runs this file, which needs no build.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';

const GUARD = new URL('./exit-guard.mjs', import.meta.url).href;

/** Runs one passing test and then `teardown`, with a timer in place of an open browser. */
function runWithTeardown(teardown, limitMs) {
  const source = `
    import { after, test } from 'node:test';
    const browser = setInterval(() => {}, 1_000);
    after(() => { ${teardown} });
    test('passes', () => {});`;
  const options = { env: { TEARDOWN_LIMIT_MS: `${limitMs}` }, encoding: 'utf8', timeout: 60_000 };
  return spawnSync(process.execPath, ['--import', GUARD, '--input-type=module', '--eval', source], options);
}

test('a file whose teardown throws fails instead of hanging', () => {
  const { status, stderr } = runWithTeardown('throw new Error("a node panicked")', 100);
  assert.equal(status, 1);
  assert.match(stderr, /still running 100 ms after the last test/);
});

test('a file that cleans up does not wait for the guard', () => {
  assert.equal(runWithTeardown('clearInterval(browser)', 3_600_000).status, 0);
});
