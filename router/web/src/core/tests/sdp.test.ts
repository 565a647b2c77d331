import { expect, it } from 'vitest';
import { withStereoOpus } from '../sdp';

const offer = (opus: string) =>
  [
    'v=0',
    'm=video 9 UDP/TLS/RTP/SAVPF 111',
    'a=rtpmap:111 VP9/90000',
    'a=fmtp:111 profile-id=0',
    'm=audio 9 UDP/TLS/RTP/SAVPF 111 63',
    'a=rtpmap:111 opus/48000/2',
    `a=fmtp:111 ${opus}`,
    'a=rtpmap:63 red/48000/2',
    'a=fmtp:63 111/111',
    '',
  ].join('\r\n');

it.each([
  ['minptime=10;useinbandfec=1', 'minptime=10;useinbandfec=1;stereo=1'],
  ['sprop-stereo=1', 'sprop-stereo=1;stereo=1'],
  ['maxplaybackrate=48000;stereo=1;useinbandfec=1', 'maxplaybackrate=48000;stereo=1;useinbandfec=1'],
])('asks for stereo once, and only for Opus: %s', (before, after) =>
  expect(withStereoOpus(offer(before))).toBe(offer(after)),
);
