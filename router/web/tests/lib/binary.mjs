// Chooses the `rushroom` binary under test. Run as a script, it prints the binary's path.
import { existsSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const DEFAULT_TARGET = fileURLToPath(new URL('../../../../target', import.meta.url));
const PROFILES = ['debug', 'demo', 'release'];

/** Returns the absolute path of `RUSHROOM_BIN` if it is set, and otherwise that of the most recently built binary. */
export function binary(env = process.env) {
  if (env.RUSHROOM_BIN) {
    const named = resolve(env.RUSHROOM_BIN);
    if (!existsSync(named)) throw new Error(`RUSHROOM_BIN names ${named}, which does not exist`);
    return named;
  }
  const target = resolve(env.CARGO_TARGET_DIR || DEFAULT_TARGET);
  const built = PROFILES.map((profile) => join(target, profile, 'rushroom')).filter((path) => existsSync(path));
  if (built.length === 0) throw new Error(`no rushroom binary in ${target}: run \`make dev\`, or set RUSHROOM_BIN`);
  return built.toSorted((a, b) => statSync(b).mtimeMs - statSync(a).mtimeMs)[0];
}

if (process.argv[1] === fileURLToPath(import.meta.url)) console.log(binary());
