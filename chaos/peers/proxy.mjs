// Starts an SFU that has its own HTTP signalling, and forwards the benchmark's WHIP and WHEP offers to it. Media does
// not pass through this process, and only the SFU's process is measured.
import { spawn } from 'node:child_process';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

/** The address that the SFU offers for media. `.ci/netns` creates it. */
export const ADDRESS = process.env.ADDRESS ?? '127.0.0.1';

/**
 * Prints `ready PORT PID` once the SFU responds at `base`.
 * @param {object} sfu
 * @param {string[]} sfu.command
 * @param {Record<string, string>} sfu.env
 * @param {string} sfu.base
 * @param {(isPublisher: boolean) => { path: string, headers?: Record<string, string> }} sfu.route
 * @returns {Promise<void>}
 */
export async function serve({ command, env, base, route }) {
  // The parent-death signal ends the SFU even if this process is killed.
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', '--', ...command], {
    env: { ...process.env, ...env },
    stdio: ['ignore', 2, 2],
  });
  child.on('exit', (code) => process.exit(code || 1));
  const server = createServer(async (request, response) => {
    try {
      const { path, headers } = route(request.url.startsWith('/whip/'));
      const answer = await fetch(base + path, {
        method: 'POST',
        headers: { 'content-type': 'application/sdp', ...headers },
        body: await text(request),
      });
      const body = await answer.text();
      response.writeHead(answer.status, { 'content-type': 'application/sdp' }).end(body);
    } catch (error) {
      response.writeHead(502).end(String(error.cause ?? error));
    }
  });
  while (!(await fetch(base).catch(() => undefined))) await sleep(50);
  server.listen(0, '127.0.0.1', () => console.log(`ready ${server.address().port} ${child.pid}`));
}
