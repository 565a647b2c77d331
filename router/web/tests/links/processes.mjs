// Child processes that end with the benchmark, even if it is killed.
import { spawn } from 'node:child_process';
import { once } from 'node:events';

/** Starts `command`, with its output on stderr unless `options` say otherwise. */
export function supervise(command, options = {}) {
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', '--', ...command], { stdio: ['ignore', 2, 2], ...options });
  return {
    child,
    /** Throws if the process has ended. */
    check() {
      const status = child.exitCode ?? child.signalCode;
      if (status !== null) throw new Error(`${command[0]} exited (${status})`);
    },
    async stop() {
      if (child.kill('SIGKILL')) await once(child, 'exit');
    },
  };
}

/** Runs `body(defer)`, and then each function that it passed to `defer`, the last one first. */
export async function withCleanup(body) {
  const cleanups = [];
  const unwind = async () => {
    try {
      await cleanups.pop()?.();
    } finally {
      if (cleanups.length > 0) await unwind();
    }
  };
  try {
    return await body((cleanup) => cleanups.push(cleanup));
  } finally {
    await unwind();
  }
}
