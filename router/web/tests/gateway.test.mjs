// The gateway's tests of the `gateway` stage. They need no browser, and only Debian's ffmpeg.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { existsSync, readlinkSync } from 'node:fs';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { encodeClip, sendClip } from './lib/clips.mjs';
import { eventually } from './lib/eventually.mjs';
import { FrameCounter } from './lib/frame-counter.mjs';
import { WAIT_MS, gatewayMetric, startEncoderAuction, startRecordingNode, withGateway } from './lib/gateway.mjs';
import { descendants, readProc } from './lib/process-tree.mjs';
import { floodWithKey, floodWithoutKey } from './lib/rtmp-flood.mjs';
import { inNamespace } from './lib/wall.mjs';

const OPTIONS = { timeout: 240_000 };
const COPY_ONLY = { GATEWAY_TRANSCODE_CORES: '0', ...(!process.env.GATEWAY_COMMAND && { WHIP_FFMPEG: 'ffmpeg' }) };
const clip = encodeClip('gateway', { seconds: 15 });

async function floodWithKeys(signal, node) {
  const auctions = await Promise.all(
    Array.from({ length: 16 }, (_, number) => startEncoderAuction(node, `flood-${number}`)),
  );
  await Promise.all(auctions.map((auction) => floodWithKey(signal, auction)));
}

for (const [clients, flood] of [
  ['strangers', floodWithoutKey],
  ['sellers', floodWithKeys],
]) {
  test(`a stream loses no frame while ${clients} flood the gateway with empty messages`, OPTIONS, (t) =>
    withGateway(`flood-${clients}`, COPY_ONLY, async ({ node, gateway }) => {
      const auction = await startEncoderAuction(node, 'healthy');
      const frames = new FrameCounter(node, auction, clip);
      sendClip(t.signal, clip, auction.rtmp);
      await frames.advance(1);
      await flood(t.signal, node);
      // The recording is up to a segment behind the stream.
      await frames.advance(8 * clip.fps);
      t.diagnostic(`${frames.intact} of ${frames.sent} frames are intact`);
      assert.equal(frames.intact, frames.sent);
      assert.equal(gateway.countLogged('healthy', 'publishing'), 1, 'one WHIP session');
    }),
  );
}

/** Waits until the recording decodes to a second of video, and to audio that is not silent. */
async function recordsVideoAndTone(node, { id }) {
  const [member] = node.nodes();
  const decode = async () => {
    const { items } = await node.api(member, `/api/v1/auctions/${id}/recordings`);
    if (!items.at(-1)?.file) return '';
    const input = node.base(member) + items.at(-1).file;
    const args = `-nostdin -hide_banner -i ${input} -af volumedetect -f null -`.split(' ');
    return (await promisify(execFile)('ffmpeg', args)).stderr;
  };
  await eventually(`${id} has video and audio`, decode, hasVideoAndTone, WAIT_MS);
}

function hasVideoAndTone(ffmpegLog) {
  const frames = Number([...ffmpegLog.matchAll(/frame= *(\d+)/g)].at(-1)?.[1]);
  const volumeDb = Number(/mean_volume: (\S+) dB/.exec(ffmpegLog)?.[1]);
  return frames >= clip.fps && volumeDb > -40;
}

function assertSandboxed(pid, member, secrets) {
  const visible = readProc(pid, 'cmdline') + readProc(pid, 'environ');
  for (const secret of secrets) assert.ok(!visible.includes(secret), 'no key is in its arguments or environment');
  for (const namespace of ['net', 'pid'])
    assert.notEqual(readlinkSync(`/proc/${pid}/ns/${namespace}`), readlinkSync(`/proc/${member.pid}/ns/${namespace}`));
  assert.ok(existsSync(`/proc/${pid}/root/usr`));
  assert.ok(!existsSync(`/proc/${pid}/root${member.log}`), "it cannot see the node's files");
}

test(
  'a node with the gateway role accepts RTMP and SRT, and its decoders see no key or network',
  OPTIONS,
  async (t) => {
    inNamespace();
    const secret = crypto.randomUUID().replaceAll('-', '').repeat(2);
    const node = await startRecordingNode('gateway-role', {
      RUSHROOM_GATEWAY_ENABLED: 'true',
      RUSHROOM_CLUSTER_SECRET: secret,
    });
    t.after(() => node.stop());
    const [member] = node.nodes();
    const transcoded = await startEncoderAuction(node, 'transcoded');
    const copied = await startEncoderAuction(node, 'copied');
    sendClip(t.signal, encodeClip('b-frames', { x264: '-bf 2' }), transcoded.rtmp);
    sendClip(t.signal, clip, copied.srt);
    await recordsVideoAndTone(node, transcoded);
    await recordsVideoAndTone(node, copied);
    assert.equal(await gatewayMetric(node.base(member), 'streams'), 2);

    const decoders = await eventually(
      'a video and an audio transcoder run',
      () => descendants(member.pid).filter((pid) => readProc(pid, 'comm') === 'ffmpeg\n'),
      (pids) => ['libx264', 'libopus'].every((codec) => pids.some((pid) => readProc(pid, 'cmdline').includes(codec))),
    );
    for (const pid of decoders) assertSandboxed(pid, member, [secret, transcoded.key, copied.key]);
  },
);
