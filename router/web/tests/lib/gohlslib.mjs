// Runs the gohlslib client (chaos/peers/gohlslib), and checks with ffmpeg that what it received is the studio's test source.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { isChime, loudestTone } from './chime.mjs';
import { eventually } from './eventually.mjs';

const BINARY = process.env.GOHLSLIB ?? new URL('../../../../out/tools/bin/gohlslib', import.meta.url).pathname;
const SAMPLE_RATE = 48_000;
const AAC_FRAME_SAMPLES = 1_024;
/** The frame counter is a row of blocks along the top edge (src/core/blocks.ts). */
const BLOCKS = 24;
/** The counter that a black frame reads as. */
const SLATE = 0;
/** Two seconds of video at the source's full rate, and three of audio. */
const ENOUGH = { videoFrames: 48, audioFrames: 140 };

async function decode(file, ...output) {
  const { stdout, stderr } = await promisify(execFile)(
    'ffmpeg',
    ['-nostdin', '-v', 'error', '-i', file, ...output, '-'],
    { encoding: 'buffer', maxBuffer: 1 << 26 },
  );
  assert.equal(stderr.toString(), '', `errors from decoding ${file}`);
  return stdout;
}

async function checkVideo(file, { videoFrames }) {
  const rows = await decode(
    file,
    '-vf',
    `crop=iw:iw/${BLOCKS}:0:0,scale=${BLOCKS}:1:flags=area`,
    '-fps_mode',
    'passthrough',
    '-pix_fmt',
    'gray',
    '-f',
    'rawvideo',
  );
  assert.equal(rows.length / BLOCKS, videoFrames, 'every video frame decodes');
  const counters = Array.from({ length: videoFrames }, (_, frame) =>
    rows.subarray(frame * BLOCKS + 4, frame * BLOCKS + 20).reduce((sum, gray) => sum * 2 + Number(gray > 127), 0),
  ).filter((counter) => counter !== SLATE);
  const isOrdered = counters.every((counter, i) => i === 0 || counter >= counters[i - 1]);
  assert.ok(isOrdered && counters.at(-1) > counters[0], `the frames' counters do not advance: ${counters}`);
}

async function checkAudio(file, { audioFrames }) {
  const pcm = await decode(file, '-af', 'pan=mono|c0=c0', '-ar', String(SAMPLE_RATE), '-f', 'f32le');
  const samples = new Float32Array(Uint8Array.from(pcm).buffer);
  assert.equal(samples.length / AAC_FRAME_SAMPLES, audioFrames, 'every audio frame decodes');
  // The source chimes every second. Checking both ends finds audio that turns into silence.
  for (const [end, span] of [
    ['first', samples.subarray(0, 2.5 * SAMPLE_RATE)],
    ['last', samples.subarray(-2.5 * SAMPLE_RATE)],
  ]) {
    const tone = loudestTone(span, SAMPLE_RATE);
    assert.ok(isChime(tone), `no chime in the ${end} seconds of ${file}: ${JSON.stringify(tone)}`);
  }
}

/** Plays a multivariant playlist until the test `t` ends. The client starts a new session after each error. */
export function startGohlslib(t, playlist) {
  assert.ok(existsSync(BINARY), `${BINARY} is missing: build chaos/peers/gohlslib, and set GOHLSLIB to the binary`);
  const dir = mkdtempSync(join(tmpdir(), 'rushroom-gohlslib-'));
  const child = spawn(BINARY, [playlist, dir], { stdio: ['pipe', 'pipe', 'inherit'] });
  const closed = once(child, 'close');
  /** The latest progress of each session. */
  const sessions = [];
  createInterface(child.stdout).on('line', (line) => {
    const progress = JSON.parse(line);
    sessions[progress.session - 1] = progress;
  });
  const stop = () => {
    child.stdin.end();
    return closed;
  };
  t.after(() => stop().then(() => rmSync(dir, { recursive: true, force: true })));
  return {
    stop,
    /** Waits for some more seconds of both tracks, and returns the session's number. */
    async advances(what) {
      const before = [...sessions];
      const hasAdvanced = (now) =>
        Object.entries(ENOUGH).every(([count, least]) => now[count] - (before[now.session - 1]?.[count] ?? 0) >= least);
      const isPlaying = (now) => now && !now.error && hasAdvanced(now);
      const recent = await eventually(
        `gohlslib plays ${what}`,
        () => sessions.slice(-3),
        (last) => isPlaying(last.at(-1)),
        60_000,
      );
      return recent.at(-1).session;
    },
    /** Why a session ended, if it has. */
    errorOf: (session) => sessions[session - 1].error,
    /** Decodes a session's tracks, after `stop`, and returns its final progress. */
    async verify(session) {
      const progress = sessions[session - 1];
      assert.ok(progress.parts > 0, `gohlslib followed no preload hint: ${JSON.stringify(progress)}`);
      assert.equal(
        progress.repeated,
        0,
        `gohlslib received samples twice or out of order: ${JSON.stringify(progress)}`,
      );
      await checkVideo(join(dir, `${session}.h264`), progress);
      await checkAudio(join(dir, `${session}.aac`), progress);
      return progress;
    },
  };
}
