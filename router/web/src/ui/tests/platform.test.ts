import { afterEach, expect, it, vi } from 'vitest';
import { enterFullscreen, notify } from '../platform';

afterEach(() => vi.unstubAllGlobals());

const fakeVideo = (members: object): HTMLVideoElement => Object.assign(new EventTarget(), members) as HTMLVideoElement;

it('prefers the Fullscreen API', async () => {
  const [requestFullscreen, webkitEnterFullscreen] = [vi.fn(), vi.fn()];
  await enterFullscreen(fakeVideo({ requestFullscreen, webkitEnterFullscreen }));
  expect([requestFullscreen.mock.calls.length, webkitEnterFullscreen.mock.calls.length]).toEqual([1, 0]);
});

it.each([true, false])(
  'uses the native player on an iPhone, and resumes after it (paused before it closes: %s)',
  async (paused) => {
    const [webkitEnterFullscreen, play] = [vi.fn(), vi.fn(async () => undefined)];
    const video = fakeVideo({ webkitEnterFullscreen, play, paused });
    await enterFullscreen(video);
    expect(webkitEnterFullscreen).toHaveBeenCalledOnce();
    video.dispatchEvent(new Event('webkitendfullscreen'));
    if (!paused) video.dispatchEvent(new Event('pause'));
    expect(play).toHaveBeenCalledOnce();
  },
);

it('tolerates a Notification constructor that is missing or throws', () => {
  expect(() => notify('Outbid', 'lamp', vi.fn())).not.toThrow();
  const android = vi.fn(function illegal() {
    throw new TypeError('Illegal constructor');
  });
  vi.stubGlobal('Notification', Object.assign(android, { permission: 'granted' }));
  expect(() => notify('Outbid', 'lamp', vi.fn())).not.toThrow();
  expect(android).toHaveBeenCalledWith('Outbid', { tag: 'lamp' });
});
