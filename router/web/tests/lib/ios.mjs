// Makes Chromium's media elements follow the rules in WebKit's HTMLMediaElement.cpp. It is a stand-in, not Safari.

/**
 * Runs in a page.
 *
 * - An element pauses when its `MediaStream` becomes inactive.
 * - `autoplay` starts it only from the loading of a source until the first `play()`.
 * - In Low Power Mode, an element plays only once it has been played during a tap, and `autoplay` forces Safari's own
 *   play button onto it.
 *
 * @param {{ isLowPower: boolean }} device
 */
export function followWebKit({ isLowPower }) {
  const { play, pause } = HTMLMediaElement.prototype;
  const [unlocked, autoplaying, started] = [new WeakSet(), new WeakSet(), new WeakSet()];
  const isPermitted = (video) => !isLowPower || unlocked.has(video);
  const liveVideos = document.getElementsByTagName('video');
  const videos = () => [...liveVideos];
  const stop = (video) => {
    started.delete(video);
    pause.call(video);
  };
  HTMLMediaElement.prototype.play = function () {
    if (window.event?.type === 'click') unlocked.add(this);
    if (!isPermitted(this)) return Promise.reject(new DOMException('Low Power Mode', 'NotAllowedError'));
    autoplaying.delete(this);
    started.add(this);
    return play.call(this);
  };
  const srcObject = Object.getOwnPropertyDescriptor(HTMLMediaElement.prototype, 'srcObject');
  Object.defineProperty(HTMLMediaElement.prototype, 'srcObject', {
    ...srcObject,
    set(stream) {
      autoplaying.add(this);
      srcObject.set.call(this, stream);
    },
  });
  const refuseAutoplay = ({ target: video }) => {
    const mayAutoplay = isPermitted(video) && (autoplaying.has(video) || !video.srcObject);
    if (!started.has(video) && !mayAutoplay) stop(video);
  };
  addEventListener('play', refuseAutoplay, true);
  const wereActive = new WeakSet();
  setInterval(() => {
    for (const video of videos()) {
      if (video.srcObject?.active) wereActive.add(video);
      else if (wereActive.delete(video) && !autoplaying.has(video)) stop(video);
    }
  }, 20);
  window.ios = {
    ownPlayButtons: () => videos().filter((video) => isLowPower && video.autoplay).length,
    /** A long switch to another app. */
    returnToPage() {
      videos().forEach(stop);
      document.dispatchEvent(new Event('visibilitychange'));
    },
  };
}

/**
 * Runs in a page. The Korean keyboard keeps a field's last syllable until the focus moves, and types it again with the
 * next key if a script has emptied the field.
 */
export function followKoreanKeyboard() {
  let openSyllable = '';
  addEventListener('focusout', () => (openSyllable = ''));
  addEventListener(
    'input',
    ({ target: field, data }) => {
      if (field.value === data) field.value = openSyllable + data;
      openSyllable = /\p{Script=Hangul}$/u.exec(field.value)?.[0] ?? '';
    },
    true,
  );
}
