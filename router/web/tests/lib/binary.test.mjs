// The choice of the binary under test. The `web` stage runs this file, which needs no build.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { binary } from './binary.mjs';

/** Creates a target directory with a binary for each profile, modified at the given Unix time. */
function targetWith(t, builtAt) {
  const target = mkdtempSync(join(tmpdir(), 'rushroom-target-'));
  t.after(() => rmSync(target, { recursive: true }));
  for (const [profile, seconds] of Object.entries(builtAt)) {
    mkdirSync(join(target, profile));
    writeFileSync(join(target, profile, 'rushroom'), '');
    utimesSync(join(target, profile, 'rushroom'), seconds, seconds);
  }
  return target;
}

test('the newest build is chosen, whatever its profile', (t) => {
  for (const newest of ['debug', 'demo', 'release']) {
    const target = targetWith(t, { debug: 1000, demo: 1000, release: 1000, [newest]: 2000 });
    assert.equal(binary({ CARGO_TARGET_DIR: target }), join(target, newest, 'rushroom'));
  }
});

test('RUSHROOM_BIN wins over a newer build, and becomes absolute', (t) => {
  const target = targetWith(t, { debug: 2000, release: 1000 });
  const named = join(target, 'release/rushroom');
  assert.equal(binary({ CARGO_TARGET_DIR: target, RUSHROOM_BIN: relative('.', named) }), named);
});

test('a missing RUSHROOM_BIN is not replaced by another build', (t) => {
  const target = targetWith(t, { debug: 1000 });
  assert.throws(() => binary({ CARGO_TARGET_DIR: target, RUSHROOM_BIN: join(target, 'typo') }), /does not exist/);
});

test('without a build, the error says how to make one', (t) => {
  assert.throws(() => binary({ CARGO_TARGET_DIR: targetWith(t, {}) }), /make dev/);
});

test('as a script, it prints its choice', (t) => {
  const target = targetWith(t, { debug: 1000 });
  const script = fileURLToPath(new URL('binary.mjs', import.meta.url));
  const printed = execFileSync(process.execPath, [script], { env: { CARGO_TARGET_DIR: target }, encoding: 'utf8' });
  assert.equal(printed, `${join(target, 'debug/rushroom')}\n`);
});
