/** The seller's live video in its own aspect ratio, or a cover image and the reason why there is no video. */
import type { ComponentChildren, RefObject, VNode } from 'preact';
import { useEffect, useErrorBoundary, useMemo, useRef, useState } from 'preact/hooks';
import { FIRST_FRAME_MS, stallFallbackMs } from '../../core/playback';
import { t } from '../../i18n';
import { keepPlaying } from '../../net/autoplay';
import { DelayMeter } from '../../net/delay';
import { onNetworkChange } from '../../net/network';
import { holdWakeLock } from '../../net/wakelock';
import { Watcher } from '../../net/whep';
import { isBidding } from '../../state/bidding';
import type { Channel } from '../../state/channel';
import { FrameAgeMonitor, type Screen } from '../../state/frameage';
import type { Overflow, Scene } from '../../state/overflow';
import { Close, Full, Play, Sound } from '../icons';
import { AgeBadge } from './agebadge';
import { DelayOverlay, useDelayKey } from './delay';
import { enterFullScreen, isFullScreen, leaveFullScreen } from './fullscreen';
import { unlockAtFirstTap } from './unlock';

/** A stream fills the stage if that crops at most this share of it. Otherwise it is shown whole. */
const CROP_MAX = 0.2;
const GLOW_EVERY_MS = 2_000;
const PAUSE_POLL_MS = 400;
const ROWS_MAX = 65_535;

interface VideoProps {
  room: Channel;
  title: string;
  /** The id of the seller's stream, while one is up. */
  stream: string | undefined;
  isBetweenLots?: boolean;
  cover: string | null | undefined;
  /** Replaces the status line while there is no stream. */
  children?: ComponentChildren;
}

/** An error in the player stays here, so that the price, the countdown and bidding keep working. */
export function Video(props: VideoProps): VNode {
  const [error, retry] = useErrorBoundary((cause) => console.error(cause));
  if (!error) return <LiveVideo {...props} />;
  return (
    <div class="video" data-picture="failed">
      <div class="veil">
        <p class="veil-status" role="status">
          {t('video.failed')}
        </p>
        <button type="button" class="button glass" data-testid="video-retry" onClick={retry}>
          {t('ui.retry')}
        </button>
      </div>
    </div>
  );
}

function LiveVideo({ room, title, stream, isBetweenLots = false, cover, children }: VideoProps): VNode {
  const watcher = useMemo(
    () => new Watcher(room.id, () => !isBidding() && room.me.peek()?.id !== room.seller.peek()),
    [room],
  );
  const meter = useMemo(() => new DelayMeter(room.connection, () => watcher.session), [room, watcher]);
  const video = useRef<HTMLVideoElement>(null);
  // It exists before HLS is needed, because a tap unlocks only the elements that exist.
  const hlsVideo = useRef<HTMLVideoElement>(null);
  const [isMuted, setMuted] = useState(true);
  const lazy = useOverflow(room, watcher, video, hlsVideo, { stream, isBetweenLots });
  const hls = lazy?.overflow.picture.value === undefined ? undefined : lazy;
  const shown = hls ? hlsVideo : video;
  const isUp = stream !== undefined;
  const webrtcPicture = watcher.picture.value;
  const { frames, width, height } = watcher.stats.value;
  const wasSoundOnly = useRef(false);
  // A pause keeps the last frame, if there is one, because a change of source interrupts the audio.
  const isSoundOnly =
    webrtcPicture === 'audio' || (webrtcPicture === 'limited' && (frames === 0 || wasSoundOnly.current));
  wasSoundOnly.current = isSoundOnly;
  const source = isSoundOnly ? watcher.sound : watcher.media;
  const moves = room.moves.value;
  const fit = useFit(shown, watcher);
  useDelayKey(meter);
  useEffect(() => {
    if (video.current) video.current.srcObject = source;
  }, [source]);
  useEffect(() => () => watcher.end(), [watcher]);
  useEffect(() => onNetworkChange(() => watcher.networkChanged()), [watcher]);
  useEffect(() => unlockAtFirstTap([hlsVideo.current, video.current]), []);
  useEffect(() => leaveFullScreen, []);
  useEffect(() => watcher.expect(isUp), [watcher, isUp]);
  useEffect(() => {
    if (moves > 0) void watcher.move();
  }, [watcher, moves]);
  useEffect(() => {
    if (video.current) meter.follow(video.current);
    room.meter.value = meter;
    return () => {
      room.meter.value = undefined;
      meter.end();
    };
  }, [room, meter]);
  // Stalled video may be the first sign that the edge is gone.
  useEffect(() => {
    if (webrtcPicture === 'stalled') room.connection.probe();
  }, [room, webrtcPicture]);
  const play = () => void shown.current?.play().catch(() => setMuted(true));
  const toggleSound = () => {
    setMuted(!isMuted);
    play();
  };
  const isOver = room.isOver.value;
  const picture = hls?.overflow.picture.value ?? webrtcPicture;
  // Delayed video has yet to show the close.
  const isPlaying = picture === 'playing' && (!isOver || hls !== undefined);
  const isPaused = usePaused(
    shown,
    isPlaying || ((picture === 'audio' || (picture === 'limited' && !isSoundOnly)) && !isOver),
  );
  // The last frame of a stopped stream may show an earlier lot, so the cover replaces it.
  const isStopped = !isUp && !isPlaying;
  const hasFrame = !isStopped && (hls ? hls.overflow.shape.value !== undefined : frames > 0 && !isSoundOnly);
  const isHlsShown = hls !== undefined && picture !== 'unsupported';
  const isHlsInUse = isHlsShown || lazy?.overflow.attempt.value !== undefined;
  // A new session reuses the stream, and need not fire an event. If sound needs a tap, the video plays muted.
  const hasMedia = webrtcPicture === 'playing' || webrtcPicture === 'audio' || webrtcPicture === 'limited';
  useEffect(
    () => keepPlaying((isHlsShown ? hlsVideo : video).current, () => setMuted(true)),
    [isHlsShown, source, hasMedia, isMuted],
  );
  const isWatching = !isStopped && !isPaused;
  useEffect(() => (isWatching ? holdWakeLock() : undefined), [isWatching]);
  useFrameAge(room, watcher, {
    stream,
    element: isStopped || (isSoundOnly && !hls) ? null : shown.current,
    hls: hls?.overflow,
  });
  const isFull = isFullScreen.value;
  const isPortrait = hls ? hls.overflow.shape.value === 'portrait' : height > width;
  const label = t('video.label', { title });
  const status =
    isOver && !isPlaying ? 'ended' : picture === 'playing' ? undefined : picture === 'waiting' ? 'idle' : picture;
  return (
    <div
      class="video"
      data-picture={picture}
      data-frames={frames}
      data-fit={fit}
      data-portrait={isPortrait}
      data-transport={hls && 'hls'}
      data-stopped={isStopped}
    >
      {fit === 'whole' && <Glow video={shown} isOn={isPlaying} />}
      {!hasFrame && cover && <img class="video-backdrop" src={cover} alt="" />}
      <video
        ref={video}
        playsInline
        muted={isMuted || hls !== undefined}
        aria-label={label}
        aria-hidden={hls && true}
        data-testid="video"
      />
      <video
        ref={hlsVideo}
        class="video-hls"
        hidden={!isHlsInUse}
        playsInline
        muted={isMuted || !isHlsShown}
        aria-label={label}
        aria-hidden={!isHlsShown}
        data-testid={isHlsInUse ? 'hls-video' : undefined}
      />
      {lazy && <lazy.HlsPlayback overflow={lazy.overflow} />}
      {isPaused && (
        <button type="button" class="veil" data-testid="video-resume" onClick={play}>
          <span class="veil-status">
            <Play /> {t('video.paused')}
          </span>
        </button>
      )}
      {status && !isPaused && (
        <div class="veil">
          {!hasFrame && cover && <img class="video-cover" src={cover} alt="" />}
          {(!isUp && children) || (
            <p class="veil-status" role="status">
              {(status === 'connecting' || status === 'stalled') && <span class="spinner" aria-hidden="true" />}
              {t(`video.${status}`)}
            </p>
          )}
        </div>
      )}
      {!hls && <DelayOverlay meter={meter} />}
      {(isUp || isFull || (isPlaying && hls)) && (
        <div class="video-tools">
          {isWatching && <AgeBadge isPlaying={isPlaying} isHls={hls !== undefined} />}
          <button
            type="button"
            class={isMuted ? 'button small glass' : 'icon-button glass'}
            data-testid="sound"
            onClick={toggleSound}
          >
            <Sound on={!isMuted} />
            <span class={isMuted ? '' : 'quiet'}>{t(isMuted ? 'video.unmute' : 'video.mute')}</span>
          </button>
          <button
            type="button"
            class="icon-button glass"
            aria-label={t(isFull ? 'video.leaveFull' : 'video.full')}
            data-testid="full-screen"
            onClick={isFull ? leaveFullScreen : enterFullScreen}
          >
            {isFull ? <Close /> : <Full />}
          </button>
        </div>
      )}
    </div>
  );
}

function useFrameAge(room: Channel, watcher: Watcher, screen: Screen): void {
  const latest = useRef(screen);
  latest.current = screen;
  useEffect(() => {
    const monitor = new FrameAgeMonitor(room, watcher, () => latest.current);
    return () => monitor.end();
  }, [room, watcher]);
}

/** Whether an element that should play is paused. It polls, because a refused autoplay fires no event. */
function usePaused(element: RefObject<HTMLVideoElement | null>, shouldPlay: boolean): boolean {
  const [isPaused, setPaused] = useState(false);
  useEffect(() => {
    setPaused(false);
    if (!shouldPlay) return undefined;
    const timer = window.setInterval(
      () => setPaused(!!element.current?.paused && !element.current.ended),
      PAUSE_POLL_MS,
    );
    return () => window.clearInterval(timer);
  }, [element, shouldPlay]);
  return isPaused && shouldPlay;
}

type LoadedOverflow = typeof import('./overflow') & { overflow: Overflow };

/** Loads the HLS fallback once this viewer may need it. From then on it decides which transport runs. */
function useOverflow(
  room: Channel,
  watcher: Watcher,
  video: RefObject<HTMLVideoElement | null>,
  hlsVideo: RefObject<HTMLVideoElement | null>,
  scene: Scene,
): LoadedOverflow | undefined {
  const [isWanted, setWanted] = useState(false);
  const [loaded, setLoaded] = useState<LoadedOverflow | undefined>(undefined);
  const latestScene = useRef(scene);
  latestScene.current = scene;
  const picture = watcher.picture.value;
  const isWorking = picture === 'playing' || picture === 'audio' || picture === 'limited';
  const isDue = watcher.isBusy.value || (isWorking && scene.isBetweenLots && watcher.hasPriority && !isBidding());
  useEffect(() => {
    if (!isDue && (isWorking || scene.stream === undefined)) return undefined;
    let timer = 0;
    const wait = (delayMs: number, then = () => setWanted(true)) => void (timer = window.setTimeout(then, delayMs));
    const spreadMs = stallFallbackMs(room.feed.peek().viewers, Math.random());
    if (isDue) wait(0);
    else if (watcher.picture.peek() === 'stalled') wait(spreadMs);
    // If a node that is reachable sends nothing, the stream probably has no media, for the whole room and on HLS too.
    else wait(FIRST_FRAME_MS, () => wait(watcher.isConnected ? spreadMs : 0));
    return () => window.clearTimeout(timer);
  }, [room, watcher, isDue, isWorking, scene.stream]);
  useEffect(() => {
    if (!isWanted) return undefined;
    let overflow: Overflow | undefined;
    let isCurrent = true;
    import('./overflow').then(
      (chunk) => {
        if (!isCurrent || !video.current) return;
        overflow = new chunk.Overflow(room, watcher, video.current, () => latestScene.current);
        overflow.element.current = hlsVideo.current;
        setLoaded({ ...chunk, overflow });
      },
      () => watcher.forgoHls(),
    );
    return () => {
      isCurrent = false;
      overflow?.end();
    };
  }, [room, watcher, video, hlsVideo, isWanted]);
  return loaded;
}

/** Chooses how the stream fits its element, and asks for the simulcast layer that matches the height it is drawn at. */
function useFit(element: RefObject<HTMLVideoElement | null>, watcher: Watcher): 'fill' | 'whole' {
  const [fit, setFit] = useState<'fill' | 'whole'>('whole');
  useEffect(() => {
    const video = element.current;
    if (!video) return undefined;
    const update = () => {
      const { clientWidth: width, clientHeight: height } = video;
      const heightAtFullWidth = video.videoWidth > 0 ? (width * video.videoHeight) / video.videoWidth : height;
      const [least, most] = [Math.min(height, heightAtFullWidth), Math.max(height, heightAtFullWidth)];
      const fills = video.videoWidth > 0 && least / most >= 1 - CROP_MAX;
      setFit(fills ? 'fill' : 'whole');
      watcher.shows(document.hidden ? 1 : Math.min(ROWS_MAX, Math.ceil((fills ? most : least) * devicePixelRatio)));
    };
    const resizes = new ResizeObserver(update);
    resizes.observe(video);
    video.addEventListener('resize', update);
    document.addEventListener('visibilitychange', update);
    return () => {
      resizes.disconnect();
      video.removeEventListener('resize', update);
      document.removeEventListener('visibilitychange', update);
    };
  }, [element, watcher]);
  return fit;
}

/** Fills the bars beside the stream with its colors. Stretching a few pixels costs far less than blurring the video. */
function Glow({ video, isOn }: { video: RefObject<HTMLVideoElement | null>; isOn: boolean }): VNode {
  const canvas = useRef<HTMLCanvasElement>(null);
  useEffect(() => {
    if (!isOn) return undefined;
    const draw = () => {
      const pen = canvas.current?.getContext('2d');
      if (!pen || !video.current || document.hidden) return;
      // Blending with earlier frames keeps the colors from flickering.
      pen.globalAlpha = 0.35;
      pen.drawImage(video.current, 0, 0, 2, 2);
    };
    draw();
    const timer = window.setInterval(draw, GLOW_EVERY_MS);
    return () => window.clearInterval(timer);
  }, [video, isOn]);
  return <canvas class="video-glow" ref={canvas} width={2} height={2} aria-hidden="true" />;
}
