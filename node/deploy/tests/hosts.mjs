// Hosts for the deployment tests: each is a network and a mount namespace on the bridge that `run` creates.
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, mkdirSync, openSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ARTIFACTS } from '../../../router/web/tests/lib/cluster.mjs';

assert.ok(process.env.WORK, 'start these tests with node/deploy/tests/run, which isolates them from the machine');
export const WORK = process.env.WORK;
export const DEPLOY = resolve(import.meta.dirname, '..');
const CHECKOUT = resolve(DEPLOY, '../..');
const ENVIRONMENT = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin', NO_COLOR: '1' };
export const WAIT_MS = Number(process.env.WAIT_MS ?? 90_000);
/** Small log segments, because the data directories are in memory. */
export const SEGMENT_BYTES = 4 << 20;

const children = new Set();
let hostCount = 0;

/**
 * Runs a command to its end.
 * @param {string[]} command
 * @param {import('node:child_process').SpawnSyncOptions} options
 * @returns {{ status: number | null, stdout: string, output: string }}
 */
export function attempt([program, ...args], options = {}) {
  const result = spawnSync(program, args, {
    cwd: WORK,
    env: ENVIRONMENT,
    encoding: 'utf8',
    timeout: WAIT_MS,
    ...options,
  });
  return {
    status: result.status,
    stdout: result.stdout,
    output: `${result.stdout}${result.stderr}${result.error ?? ''}`,
  };
}

/** Like `attempt`, but the command must succeed. Returns its stdout. @type {(...args: Parameters<typeof attempt>) => string} */
export function run(command, options) {
  const { status, stdout, output } = attempt(command, options);
  assert.equal(status, 0, `${command.join(' ')}\n${output}`);
  return stdout;
}

/** @type {(script: string) => string[]} */
export const shell = (script) => ['sh', '-ec', script];

/**
 * Starts a command in the background, with its output in the artifacts directory. `stop` sends a signal and returns the exit code.
 * @param {string} name
 * @param {string[]} command
 * @returns {{ stop: (signal?: string) => Promise<number | null> }}
 */
export function start(name, [program, ...args]) {
  mkdirSync(ARTIFACTS, { recursive: true });
  const log = openSync(join(ARTIFACTS, `deploy-${name}.log`), 'w');
  const child = spawn(program, args, { cwd: WORK, env: ENVIRONMENT, stdio: ['ignore', log, log] });
  const exited = once(child, 'exit');
  children.add(child);
  return {
    async stop(signal = 'SIGTERM') {
      child.kill(signal);
      return (await exited)[0];
    },
  };
}

/** Kills everything that this test file has started. @returns {void} */
export function stopAll() {
  for (const child of children) child.kill('SIGKILL');
}

/** Retries until `check` stops throwing, and returns its result. @type {<T>(check: () => T | Promise<T>) => Promise<T>} */
export async function eventually(check) {
  const deadline = Date.now() + WAIT_MS;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
      await sleep(250);
    }
  }
}

/** Connects the test itself to the /24 network of this address. @type {(ip: string) => void} */
export function joinNetwork(ip) {
  run(shell(`ip address add ${ip}/24 dev lan; ip route replace default dev lan src ${ip}`));
}

/**
 * Creates a host that cannot see the checkout. `command` wraps a command so that it runs there.
 * @param {string} name its DNS name
 * @param {string} ip
 * @returns {Promise<{ name: string, ip: string, command: (command: string[]) => string[] }>}
 */
export async function createHost(name, ip) {
  const holder = spawn('unshare', ['--net', '--mount', ...shell('echo; exec sleep infinity')], {
    cwd: '/',
    env: ENVIRONMENT,
  });
  children.add(holder);
  await once(holder.stdout, 'data');
  const command = (inner) => ['nsenter', `--target=${holder.pid}`, '--net', '--mount', ...inner];
  const link = `v${process.pid}-${hostCount++}`;
  run(shell(`ip link add ${link} master lan type veth peer eth0 netns ${holder.pid}; ip link set ${link} up`));
  run(command(shell(`ip link set lo up; ip address add ${ip}/24 dev eth0; ip link set eth0 up`)));
  run(command(['mount', '-t', 'tmpfs', 'empty', CHECKOUT]));
  appendFileSync('/etc/hosts', `${ip} ${name}\n`);
  return { name, ip, command };
}

/**
 * Wraps a command as a container runtime would start it on `host`, from an image with the installed package.
 * @param {{ command: (command: string[]) => string[] }} host
 * @param {{ command: string[], env: Record<string, string>, user: number, mounts: { source: string, target: string, readOnly?: boolean }[] }} container
 * @returns {string[]}
 */
export function inContainer(host, { command, env, user, mounts }) {
  const binds = mounts.map(
    ({ source, target, readOnly }) => `mount --mkdir --bind -o ${readOnly ? 'ro' : 'rw'} ${source} ${target}`,
  );
  const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`);
  const privileges =
    user === 0
      ? []
      : ['setpriv', `--reuid=${user}`, `--regid=${user}`, '--clear-groups', '--no-new-privs', '--bounding-set=-all'];
  return host.command([
    'unshare',
    '--mount',
    ...shell([...binds, 'exec "$@"'].join('\n')),
    'sh',
    ...privileges,
    'env',
    ...variables,
    ...command,
  ]);
}

/** Creates a directory in WORK that belongs to `owner`. @type {(name: string, owner: number | string) => string} */
export function volume(name, owner) {
  const path = join(WORK, 'volumes', name);
  run(['install', '-d', '-o', String(owner), '-g', String(owner), path]);
  return path;
}
