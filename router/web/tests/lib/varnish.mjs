// Varnish as the tests' CDN, with the configuration that ships (node/deploy/varnish.vcl).
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from './eventually.mjs';
import { inNamespace } from './wall.mjs';

const VCL = new URL('../../../../node/deploy/varnish.vcl', import.meta.url);
/** Fixed, because the nodes need it before they start. The network namespace keeps it free. */
export const CDN = 'http://127.0.0.1:6081';

function vclFor(edge) {
  const shipped = readFileSync(VCL, 'utf8');
  assert.match(shipped, /\.host = "127\.0\.0\.1";\s+\.port = "8080";/, 'the backend in varnish.vcl');
  return shipped.replace('.port = "8080";', `.port = "${new URL(edge).port}";`);
}

/** Serves `CDN` from the edge with this base URL. `originRequests` returns how many requests Varnish has sent to it. */
export async function startVarnish(edge) {
  inNamespace();
  const dir = mkdtempSync(join(tmpdir(), 'rushroom-varnish-'));
  const [vcl, state] = [join(dir, 'rushroom.vcl'), join(dir, 'state')];
  writeFileSync(vcl, vclFor(edge));
  // Viewers that wait for a crowd to join must keep their connections.
  const options = ['-j', 'none', '-F', '-T', 'none', '-s', 'malloc,128m', '-p', 'timeout_idle=120'];
  const child = spawn('/usr/sbin/varnishd', [...options, '-a', new URL(CDN).host, '-n', state, '-f', vcl]);
  let log = '';
  for (const output of [child.stdout, child.stderr]) output.on('data', (chunk) => (log += chunk));
  const stop = async () => {
    if (child.kill()) await once(child, 'exit');
    rmSync(dir, { recursive: true, force: true });
  };
  try {
    await once(child, 'spawn');
    await eventually(
      'Varnish has started',
      () => log,
      () => log.includes('Child starts') || child.exitCode !== null,
      60_000,
    );
    assert.equal(child.exitCode, null, `Varnish exited: ${log}`);
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    stop,
    async originRequests() {
      const { stdout } = await promisify(execFile)('varnishstat', ['-n', state, '-j', '-f', 'MAIN.backend_req']);
      return JSON.parse(stdout).counters['MAIN.backend_req'].value;
    },
  };
}
