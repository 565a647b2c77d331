/**
 * Plays a live Low-Latency HLS stream, with hls.js or, without Media Source Extensions, natively. A
 * player that has failed stays failed: `core/transport.ts` decides when another one loads `index.m3u8` again.
 */
import type Hls from 'hls.js/light';
import type { HlsConfig, LoadPolicy } from 'hls.js/light';
import { isFarBehind, judgeHls, refusalStatus } from '../core/livehls';
import type { HlsStatus } from '../core/transport';
import { autoplay } from './autoplay';
import { origin } from './origins';
import { sendPatiently } from './busy';

type NativeVideo = HTMLVideoElement & { getStartDate?: () => Date };

function hlsConfig(): Partial<HlsConfig> {
  // hls.js adds no jitter to its retries, so each player draws its own delay.
  const retry = { maxNumRetry: 2, retryDelayMs: 250 + Math.random() * 1_000, maxRetryDelayMs: 4_000 };
  const policy: LoadPolicy = {
    default: { maxTimeToFirstByteMs: 15_000, maxLoadTimeMs: 20_000, timeoutRetry: retry, errorRetry: retry },
  };
  return {
    enableWorker: false,
    backBufferLength: 10,
    capLevelToPlayerSize: true,
    maxLiveSyncPlaybackRate: 1.1,
    manifestLoadPolicy: policy,
    playlistLoadPolicy: policy,
    fragLoadPolicy: policy,
  };
}

/** From a native player that has shown no frame, this means that it lacks a codec, such as Opus. */
const isFormatError = (error: MediaError | null): boolean =>
  !!error && (error.code === error.MEDIA_ERR_DECODE || error.code === error.MEDIA_ERR_SRC_NOT_SUPPORTED);

export class HlsPlayer {
  #video: NativeVideo;
  #hls: Hls | undefined;
  #abort = new AbortController();
  #failure: HlsStatus | undefined;
  #startedAt = performance.now();
  #advancedAt: number | undefined;
  #positionS: number | undefined;
  #isAutoplayRefused = false;

  /** `baseUrl` is the edge's `hls_base_url`, which is empty without a CDN. */
  constructor(video: HTMLVideoElement, baseUrl: string, id: string) {
    this.#video = video;
    this.#load(`${baseUrl || origin()}/hls/${encodeURIComponent(id)}/index.m3u8`).catch(() => this.#fail('failed'));
  }

  /** The capture time of the current frame, in Unix milliseconds. */
  get capturedMs(): number | undefined {
    if (this.#hls) return this.#hls.playingDate?.getTime();
    const start = this.#video.getStartDate?.();
    return start && start.getTime() + this.#video.currentTime * 1_000;
  }

  /** Reports the status, and returns to the live edge if playback has fallen behind. */
  poll(): HlsStatus {
    const video = this.#video;
    if (!this.#hls && this.#advancedAt === undefined && isFormatError(video.error)) this.#fail('unsupported');
    if (video.error || video.ended) this.#fail('failed');
    if (this.#failure) return this.#failure;
    const now = performance.now();
    const isPaused = video.paused && (this.#advancedAt !== undefined || this.#isAutoplayRefused);
    // A seek moves the playhead too, but is no progress.
    const positionS = video.seeking || video.readyState < video.HAVE_CURRENT_DATA ? undefined : video.currentTime;
    if (positionS !== undefined && positionS > (this.#positionS ?? Infinity)) {
      this.#advancedAt = now;
      this.#catchUp();
    }
    this.#positionS = video.seeking ? undefined : positionS;
    // Time spent paused counts towards neither timeout.
    if (isPaused) this.#startedAt = now;
    if (isPaused && this.#advancedAt !== undefined) this.#advancedAt = now;
    return judgeHls({
      ageMs: now - this.#startedAt,
      idleMs: this.#advancedAt === undefined ? undefined : now - this.#advancedAt,
      isPaused,
    });
  }

  end(): void {
    this.#abort.abort();
    this.#hls?.destroy();
    this.#video.removeAttribute('src');
    this.#video.load();
  }

  #fail(status: HlsStatus): void {
    this.#failure ??= status;
  }

  async #load(url: string): Promise<void> {
    const { signal } = this.#abort;
    // A native player does not say why a playlist was refused, and hls.js is not worth downloading for one that is.
    // This also refreshes the browser's copy, whose lifetime a CDN may have raised to hours.
    const response = await sendPatiently(url, () => fetch(url, { signal, cache: 'no-cache' }), { signal });
    const body = await response.text();
    if (!response.ok) return this.#fail(refusalStatus((JSON.parse(body) as { code?: unknown }).code));
    if ('MediaSource' in window || 'ManagedMediaSource' in window) return this.#attach(url);
    signal.throwIfAborted();
    if (this.#video.canPlayType('application/vnd.apple.mpegurl') === '') return this.#fail('unsupported');
    this.#video.src = url;
    this.#play();
  }

  #play(): void {
    autoplay(this.#video, this.#abort.signal, () => (this.#isAutoplayRefused = true));
  }

  async #attach(url: string): Promise<void> {
    const library = await import('hls.js/light').catch(() => undefined);
    this.#abort.signal.throwIfAborted();
    // Browsers cache a failed import until the page is reloaded.
    if (!library) return this.#fail('unsupported');
    const { default: Player, ErrorDetails, Events } = library;
    const hls = new Player(hlsConfig());
    this.#hls = hls;
    hls.on(Events.ERROR, (_, { details, fatal, response }) => {
      if (details === ErrorDetails.MANIFEST_INCOMPATIBLE_CODECS_ERROR) this.#fail('unsupported');
      // A 404 means that the timeline is gone. hls.js would try each of its other renditions first.
      else if (fatal || response?.code === 404) this.#fail('failed');
    });
    hls.loadSource(url);
    hls.attachMedia(this.#video);
    this.#play();
  }

  #catchUp(): void {
    const video = this.#video;
    const { seekable } = video;
    // A native player's seekable range ends at the playlist's hold-back.
    const livePositionS = this.#hls
      ? this.#hls.liveSyncPosition
      : seekable.length > 0
        ? seekable.end(seekable.length - 1)
        : null;
    if (livePositionS !== null && isFarBehind(video.currentTime, livePositionS)) video.currentTime = livePositionS;
  }
}
