/** The seller's live video in its own aspect ratio, or a cover image and the reason why there is no video. */
import type { ComponentChildren, RefObject, VNode } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { t } from '../../i18n';
import { DelayMeter } from '../../net/delay';
import { Watcher } from '../../net/whep';
import type { Channel } from '../../state/channel';
import { Full, Sound } from '../icons';
import { enterFullscreen } from '../platform';
import { DelayOverlay, useDelayKey } from './delay';

/** A stream fills the stage if that crops at most this share of it. Otherwise it is shown whole. */
const CROP_MAX = 0.2;
const GLOW_EVERY_MS = 2_000;
const ROWS_MAX = 65_535;

interface VideoProps {
  room: Channel;
  title: string;
  isUp: boolean;
  cover: string | null | undefined;
  /** Replaces the status line while there is no stream. */
  children?: ComponentChildren;
}

export function Video({ room, title, isUp, cover, children }: VideoProps): VNode {
  const watcher = useMemo(() => new Watcher(room.id), [room]);
  const meter = useMemo(() => new DelayMeter(room.connection, () => watcher.session), [room, watcher]);
  const video = useRef<HTMLVideoElement>(null);
  const [isMuted, setMuted] = useState(true);
  const picture = watcher.picture.value;
  const source = picture === 'audio' ? watcher.sound : watcher.media;
  const moves = room.moves.value;
  const fit = useFit(video, watcher);
  useDelayKey(meter);
  useEffect(() => {
    if (video.current) video.current.srcObject = source;
  }, [source]);
  useEffect(() => () => watcher.end(), [watcher]);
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
    if (picture === 'stalled') room.connection.probe();
  }, [room, picture]);
  const toggleSound = () => {
    setMuted(!isMuted);
    void video.current?.play().catch(() => setMuted(true));
  };
  const isOver = room.isOver.value;
  const isPlaying = picture === 'playing' && !isOver;
  const { frames, width, height } = watcher.stats.value;
  const status = isOver ? 'ended' : picture === 'playing' ? undefined : picture;
  return (
    <div class="video" data-picture={picture} data-frames={frames} data-fit={fit} data-portrait={height > width}>
      {fit === 'whole' && <Glow video={video} isOn={isPlaying} />}
      {frames === 0 && cover && <img class="video-backdrop" src={cover} alt="" />}
      <video ref={video} autoPlay playsInline muted={isMuted} aria-label={t('video.label', { title })} data-testid="video" />
      {status && (
        <div class="veil">
          {frames === 0 && cover && <img class="video-cover" src={cover} alt="" />}
          {(!isUp && children) || <p class="veil-status" role="status">{(status === 'connecting' || status === 'stalled') && <span class="spinner" aria-hidden="true" />}{t(`video.${status}`)}</p>}
        </div>
      )}
      <DelayOverlay meter={meter} />
      {isUp && (
        <div class="video-tools">
          {isPlaying && <span class="badge live"><span class="live-dot" aria-hidden="true" />{t('video.live')}</span>}
          <button type="button" class={isMuted ? 'button small glass' : 'icon-button glass'} data-testid="sound" onClick={toggleSound}>
            <Sound on={!isMuted} /><span class={isMuted ? '' : 'quiet'}>{t(isMuted ? 'video.unmute' : 'video.mute')}</span>
          </button>
          <button type="button" class="icon-button glass" aria-label={t('video.full')} onClick={() => video.current && void enterFullscreen(video.current)}><Full /></button>
        </div>
      )}
    </div>
  );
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
