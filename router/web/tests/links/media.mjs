// The sources: small, noisy frames that cost little CPU but fill their bitrates, and a synthetic voice.
//
// One layer is pre-encoded H.264 at 30 fps, with a keyframe every 2 s. Three layers come from Chromium's fake camera at
// 20 fps, in each client's default codec: H.264 for Rushroom and VP8 for LiveKit.
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { FFMPEG } from '../lib/broadcast.mjs';
import { supervise } from './processes.mjs';

export const TOP_HEIGHT = 272;
/** Coarse noise survives the downscaling to the lowest layer. */
const picture = (fps) => `testsrc2=s=120x68:r=${fps},noise=c0s=22:c0f=t,scale=480:${TOP_HEIGHT},noise=c0s=6:c0f=t`;
/** Glottal pulses of a gliding pitch through two moving formants, at four syllables a second. Opus treats a tone as music. */
const VOICE = [
  'st(0,mod(140*t+6*sin(2*PI*0.75*t),1)/140);',
  '(0.25+0.2*sin(2*PI*4*t))*(0.04*(random(1)-0.5)+exp(-450*ld(0))*',
  '(sin(2*PI*ld(0)*(550+220*sin(2*PI*1.75*t)))+0.5*sin(2*PI*ld(0)*(1600+600*sin(2*PI*2.5*t)))))',
].join('');

const ffmpeg = (options, ...rest) => promisify(execFile)(FFMPEG, ['-v', 'error', ...options.split(/\s+/), ...rest]);

/** Writes the sources, which are loops of 4 s, into `dir`. */
export async function createMedia(dir) {
  const media = {
    dir,
    camera: join(dir, 'camera.y4m'),
    microphone: join(dir, 'voice.wav'),
    encoded: join(dir, 'encoded.mp4'),
  };
  await Promise.all([
    ffmpeg(`-f lavfi -i ${picture(20)} -t 4 -pix_fmt yuv420p`, media.camera),
    ffmpeg(`-f lavfi -i aevalsrc='${VOICE}':s=16000 -t 4 -ar 48000 -bitexact`, media.microphone),
    ffmpeg(
      `-f lavfi -i ${picture(30)} -t 4 -pix_fmt yuv420p -c:v libx264 -preset superfast -profile:v baseline -level 3.1
        -g 60 -sc_threshold 0 -b:v 2500k -maxrate 2500k -bufsize 300k -threads 1`,
      media.encoded,
    ),
  ]);
  return media;
}

/** Publishes the pre-encoded layer by WHIP. Like OBS, it neither adapts nor sends a keyframe on request. */
export function startEncoder(media, url, token) {
  const loop = ['-re', '-stream_loop', '-1', '-i'];
  // `-max_size` reads 20 ms of audio at a time. Larger blocks would send both tracks in bursts.
  const inputs = [...loop, media.encoded, '-max_size', '1920', ...loop, media.microphone];
  // A loop of encoded Opus would have a gap at each seam.
  const output =
    '-c:v copy -c:a libopus -ac 2 -b:a 48k -compression_level 0 -f whip -handshake_timeout 30000 -ts_buffer_size 1000000';
  return supervise([FFMPEG, '-nostdin', '-v', 'error', ...inputs, ...output.split(' '), '-authorization', token, url]);
}

/** Runs in a seller's page: makes the small camera stand in for one of twice its size, with the same layers for every server. */
export function emulateLargeCamera() {
  const layerBps = [150_000, 500_000, 1_200_000];
  const { getSettings } = MediaStreamTrack.prototype;
  MediaStreamTrack.prototype.getSettings = function () {
    const settings = getSettings.call(this);
    return settings.width ? { ...settings, width: 2 * settings.width, height: 2 * settings.height } : settings;
  };
  const { addTransceiver } = RTCPeerConnection.prototype;
  RTCPeerConnection.prototype.addTransceiver = function (track, init) {
    if (track.kind !== 'video') return addTransceiver.call(this, track, init);
    if (init.sendEncodings?.length !== layerBps.length) throw new Error('the seller does not send three layers');
    for (const [index, layer] of init.sendEncodings.entries()) {
      Object.assign(layer, { maxBitrate: layerBps[index], scaleResolutionDownBy: 4 >> index });
    }
    const transceiver = addTransceiver.call(this, track, init);
    // The viewer identifies the top layer by its height, which a busy encoder would reduce.
    this.addEventListener('signalingstatechange', () => {
      if (this.signalingState !== 'stable') return;
      const { sender } = transceiver;
      void sender.setParameters({ ...sender.getParameters(), degradationPreference: 'maintain-resolution' });
    });
    return transceiver;
  };
}
