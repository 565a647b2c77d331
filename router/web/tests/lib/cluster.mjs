// A cluster for a test: `rushroom demo` as a process of its own.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, copyFileSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync, watch, createWriteStream, mkdirSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { binary } from './binary.mjs';
import { eventually } from './eventually.mjs';

export { binary };
export const ARTIFACTS = new URL('../../artifacts', import.meta.url).pathname;
const READY_MS = 60_000;

/** Waits until `read()` gives something, looking again whenever a file in `dir` changes (and, as a net, now and then). */
async function until(dir, read, child) {
  return new Promise((resolve, reject) => {
    const done = (finish, value) => {
      watcher.close();
      clearInterval(net);
      clearTimeout(limit);
      finish(value);
    };
    const look = () => {
      const value = read();
      if (value !== undefined) done(resolve, value);
    };
    const watcher = watch(dir, look);
    const net = setInterval(look, 200);
    const limit = setTimeout(() => done(reject, new Error('the cluster did not become ready in time')), READY_MS);
    child.once('exit', (code) => done(reject, new Error(`the cluster ended before it was ready (${code})`)));
    look();
  });
}

/** Whether a process runs. One that has ended and whose parent hasn't asked about it yet (a zombie) doesn't. */
export function runs(pid) {
  try {
    return !/^State:\s+[ZX]/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
  } catch {
    return false;
  }
}

/** Each panic in a node's log, with the next line, which holds its message. Bad luck never panics, so each is a bug. */
export const panics = (text) => text.match(/^.*panicked.*(\n.+)?/gm) ?? [];

/** `name` is the test's: logs are kept under it; `env`: settings of the nodes (`RUSHROOM_…`). `restarted(id, pid)` awaits another process of a node, and gives its pid. */
export async function startCluster(name, env = {}, payments = 'direct', { bots = false } = {}) {
  const dir = mkdtempSync(join(tmpdir(), 'rushroom-web-'));
  const ports = join(dir, 'ports.json');
  mkdirSync(ARTIFACTS, { recursive: true });
  const log = createWriteStream(join(ARTIFACTS, `${name}-cluster.log`));
  const child = spawn(binary(), ['demo', '--quiet', ...(bots ? [] : ['--no-bots']), '--payments', payments, '--dir', join(dir, 'data'), '--ports-file', ports], { stdio: ['ignore', 'pipe', 'pipe'], env: { ...process.env, ...env } });
  child.stdout.pipe(log, { end: false });
  child.stderr.pipe(log, { end: false });
  const words = lastWords(child);
  const read = () => {
    try {
      const { nodes } = JSON.parse(readFileSync(ports, 'utf8'));
      return nodes?.length >= 3 ? nodes : undefined;
    } catch {
      return undefined;
    }
  };
  await until(dirname(ports), read, child).catch(async (error) => {
    child.kill('SIGKILL');
    throw new Error(`${error.message}\n${await words}`);
  });
  const restarted = (id, pid) => until(dirname(ports), () => {
    const now = read()?.find((node) => node.id === id)?.pid;
    return now === pid ? undefined : now;
  }, child);
  return { ...handle(() => read() ?? [], child, dir, name), restarted };
}

async function freeAddresses(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const addresses = servers.map((server) => `127.0.0.1:${server.address().port}`);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return addresses;
}

/** As `startCluster`, but one `rushroom node` with no data. The demo always runs a show and auctions of its own. */
export async function startEmptyNode(name, env = {}, payments = 'direct', addresses = undefined, dir = mkdtempSync(join(tmpdir(), 'rushroom-web-'))) {
  mkdirSync(ARTIFACTS, { recursive: true });
  const [http, grpc] = addresses ?? await freeAddresses(2);
  const node = { id: Number(env.RUSHROOM_NODE_ID ?? 1), http, log: join(dir, 'node.log') };
  const settings = [
    `node.dir=${join(dir, 'data')}`, `http.listen=${http}`, `grpc.listen=${grpc}`, `payments.provider=${payments}`,
  ];
  const output = openSync(node.log, 'a');
  const child = spawn(binary(), ['node', ...settings.flatMap((setting) => ['--set', setting])], {
    stdio: ['ignore', output, output], env: { ...process.env, ...env },
  });
  closeSync(output);
  node.pid = child.pid;
  const isReady = () => {
    assert.equal(child.exitCode ?? child.signalCode, null, 'the node exited before it was ready');
    return fetch(`http://${http}/readyz`).then(({ ok }) => ok, () => false);
  };
  await eventually('the node is ready', isReady, Boolean, READY_MS).catch((error) => {
    child.kill('SIGKILL');
    throw new Error(`${error.message}\n${readFileSync(node.log, 'utf8').slice(-4_000)}`);
  });
  /** Kills the node, and returns the handle of a new process with the same data and addresses. */
  const restart = async () => {
    await new Promise((resolve) => child.once('exit', resolve).kill('SIGKILL'));
    return startEmptyNode(name, env, payments, [http, grpc], dir);
  };
  return { ...handle(() => [node], child, dir, name, 1), restart };
}

/** Three empty nodes with two shards, which cost far less CPU than the demo. The fixed ports need a network namespace. */
export async function startSmallCluster(name, settings = {}) {
  const ids = [1, 2, 3];
  const member = (id) => `id=${id} zone=z${id} region=local grpc=127.0.0.1:710${id} http=http://127.0.0.1:700${id} trunk=127.0.0.1:720${id}`;
  const shared = { RUSHROOM_CLUSTER_SHARDS: '2', RUSHROOM_CLUSTER_SECRET: randomBytes(32).toString('hex'), RUSHROOM_CLUSTER_INITIAL_MEMBERS: ids.map(member).join(';') };
  const started = await Promise.all(ids.map((id) => {
    const env = { ...shared, ...settings, RUSHROOM_NODE_ID: `${id}`, RUSHROOM_NODE_ZONE: `z${id}`, RUSHROOM_MEDIA_TRUNK_PORT: `720${id}` };
    return startEmptyNode(name, env, 'direct', [`127.0.0.1:700${id}`, `127.0.0.1:710${id}`]);
  }));
  return { ...started[0], nodes: () => started.flatMap((one) => one.nodes()), stop: () => Promise.all(started.map((one) => one.stop())) };
}

/** The end of what `child` says, once it has said all: an error that only a file tells is lost with the machine it ran on. */
async function lastWords(child) {
  let said = '';
  const hear = (chunk) => (said = (said + chunk).slice(-4_000));
  child.stdout.on('data', hear);
  child.stderr.on('data', hear);
  await new Promise((done) => child.once('close', done));
  return said;
}

function handle(nodes, child, dir, name, initialNodes = 3) {
  const base = (node) => (String(node.http).includes('://') ? String(node.http).replace(/\/$/, '') : `http://${node.http}`);
  return {
    nodes,
    base,
    dir,
    /** A call as any client makes it: what is not available right now (an election) is asked again, under the same key. */
    async api(node, path, options = {}) {
      for (let attempt = 1; ; attempt += 1) {
        const response = await fetch(base(node) + path, options);
        if (response.ok) return response.status === 204 ? undefined : response.json();
        const text = await response.text();
        if (![503, 504].includes(response.status) || attempt >= 40) throw new Error(`${path}: ${response.status} ${text}`);
        await new Promise((done) => setTimeout(done, 250));
      }
    },
    /** As a crash: nothing is flushed, nothing said. */
    async kill(node) {
      process.kill(node.pid, 'SIGKILL');
    },
    async stop() {
      const gone = new Promise((resolve) => child.once('exit', resolve));
      if (child.exitCode === null) child.kill('SIGINT');
      const hard = setTimeout(() => child.kill('SIGKILL'), 10_000);
      if ((child.exitCode ?? child.signalCode) === null) await gone;
      clearTimeout(hard);
      const started = nodes();
      const logs = started.filter(({ log }) => log && existsSync(log));
      const found = logs.flatMap(({ id, log }) => {
        copyFileSync(log, join(ARTIFACTS, `${name}-node${id}.log`));
        return panics(readFileSync(log, 'utf8')).map((line) => `node ${id}: ${line}`);
      });
      rmSync(dir, { recursive: true, force: true });
      assert.equal(logs.length, Math.max(initialNodes, started.length), 'every node has a log');
      assert.deepEqual(found, [], 'no node panicked');
    },
  };
}
