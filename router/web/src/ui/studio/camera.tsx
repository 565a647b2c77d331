/** The seller's camera: the preview, the controls for going live, and the device and encoder settings. */
import type { VNode } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { reason, t } from '../../i18n';
import { problemOf } from '../../net/api';
import { keepPlaying } from '../../net/autoplay';
import { type DeviceChoice, otherCamera, type TrackKind } from '../../net/capture';
import { holdReload } from '../../net/release';
import { Broadcaster, canShareScreen, type OnAir, type Source } from '../../net/whip';
import { Camera, Card, Flip, Mic, Screen, Sliders } from '../icons';
import { confirmAction, Sheet } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { toast } from '../kit/toast';
import { Encoder, EncoderWarnings } from './encoder';
import { PublishWarnings } from './warnings';

const SOURCES = [
  ['camera', Camera],
  ['screen', Screen],
  ['test', Card],
] as const;
const FAILURES: readonly OnAir[] = ['denied', 'insecure', 'noCamera', 'noScreen', 'refused'];

export const isPublishing = (state: OnAir): boolean =>
  state === 'connecting' || state === 'live' || state === 'noFrames' || state === 'retrying';

/** One broadcaster for as long as the page shows this auction or show. `moves` counts requests to leave a draining node. */
export function useBroadcaster(id: string, moves: number): Broadcaster {
  const broadcaster = useMemo(() => new Broadcaster(id), [id]);
  useEffect(() => () => broadcaster.end(), [broadcaster]);
  // A reload would also close a preview, or the browser's prompt for the camera.
  useEffect(
    () => holdReload(() => broadcaster.source !== undefined || broadcaster.onAir.peek() === 'preparing'),
    [broadcaster],
  );
  useEffect(() => {
    if (moves > 0) void broadcaster.move();
  }, [broadcaster, moves]);
  return broadcaster;
}

/** Browsers reveal devices only once a camera is open, so the list is read again when `stream` changes. */
function useDevices(stream: MediaStream | undefined): MediaDeviceInfo[] {
  const [devices, setDevices] = useState<MediaDeviceInfo[]>([]);
  useEffect(() => {
    const { mediaDevices } = navigator;
    if (!stream || !mediaDevices) return undefined;
    const refresh = () => void mediaDevices.enumerateDevices().then(setDevices, () => setDevices([]));
    refresh();
    mediaDevices.addEventListener('devicechange', refresh);
    return () => mediaDevices.removeEventListener('devicechange', refresh);
  }, [stream]);
  return devices;
}

async function switchDevice(broadcaster: Broadcaster, kind: TrackKind, choice: DeviceChoice): Promise<void> {
  if (!(await broadcaster.switchDevice(kind, choice))) toast(t('studio.device.failed'));
}

async function stopEverywhere(broadcaster: Broadcaster): Promise<void> {
  const wasPublishing = isPublishing(broadcaster.onAir.peek());
  try {
    await broadcaster.stopEverywhere();
  } catch (caught) {
    // An edge of the previous release lacks the endpoint, but has ended this page's own session.
    if (!wasPublishing || problemOf(caught).code !== 'no_such_path') toast(t('studio.stop.failed'));
  }
}

/** Closing a preview leaves the stream alone. */
function stopVideo(broadcaster: Broadcaster): void {
  const state = broadcaster.onAir.peek();
  const stop = () => void stopEverywhere(broadcaster);
  if (isPublishing(state)) stop();
  else if (state === 'preview' || state === 'preparing') broadcaster.stop();
  else confirmAction({ title: t('studio.stop.title'), text: t('studio.stop.text'), yes: t('studio.offAir') }, stop);
}

interface CameraProps {
  id: string;
  title: string;
  broadcaster: Broadcaster;
  /** Whether the server has a stream, which may come from an encoder or another device. */
  hasStream: boolean;
  isOver: boolean;
  /** Who can see the video. */
  audience: string;
  /** Nobody can watch yet, so streaming is a rehearsal. */
  isPrivate: boolean;
}

export function CameraStage(props: CameraProps): VNode {
  const { id, broadcaster, hasStream, isOver, audience, isPrivate } = props;
  const video = useRef<HTMLVideoElement>(null);
  const [showsSettings, setShowsSettings] = useState(false);
  const stream = broadcaster.preview.value;
  const devices = useDevices(stream);
  useEffect(() => {
    if (video.current) video.current.srcObject = stream ?? null;
    return stream && keepPlaying(video.current);
  }, [stream]);
  const state = broadcaster.onAir.value;
  const isSending = isPublishing(state) || state === 'preparing';
  const hasAudio = stream?.getAudioTracks()[0] !== undefined;
  const isExternal = hasStream && !isSending && !isOver;
  // A stream without frames is down, but its origin still forwards and records the audio.
  const isAudioOnly = state === 'noFrames' && hasAudio && !broadcaster.isMuted.value && !isPrivate && !isOver;
  return (
    <section class="camera preview" data-theme="dark" aria-label={t('studio.air')} data-testid="air" data-air={state}>
      <video ref={video} playsInline muted aria-label={t('studio.air')} />
      <div class="camera-notes">
        <StreamStatus
          broadcaster={broadcaster}
          hasStream={hasStream}
          isExternal={isExternal}
          isPrivate={isPrivate}
          isOver={isOver}
        />
        {state !== 'preview' && (
          <p class="camera-note" data-testid="audience">
            {isAudioOnly ? t('studio.audience.audioOnly') : audience}
          </p>
        )}
        {hasAudio && broadcaster.isMuted.value && (
          <p class="camera-note alert" role="status">
            {t('studio.muted')}
          </p>
        )}
        {broadcaster.source === 'camera' && !hasAudio && (
          <p class="camera-note alert" role="status">
            {t('studio.noMicrophone')}
          </p>
        )}
        {broadcaster.hasPausedLayers.value && (
          <p class="camera-note" data-testid="layers-paused">
            {t('studio.layersPaused')}
          </p>
        )}
        <PublishWarnings broadcaster={broadcaster} />
        {!isSending && !isOver && <EncoderWarnings id={id} />}
      </div>
      {!isOver && !isSending && <GoLive {...props} isExternal={isExternal} />}
      <div class="camera-tools">
        <DeviceButtons broadcaster={broadcaster} devices={devices} />
        {!isOver && (
          <button
            type="button"
            class="icon-button glass"
            aria-label={t('studio.settings')}
            title={t('studio.settings')}
            data-testid="settings"
            onClick={() => setShowsSettings(true)}
          >
            <Sliders />
          </button>
        )}
        {(isSending || stream || isExternal) && (
          <GuardedButton
            class="icon-button glass"
            aria-label={t('studio.offAir')}
            title={t('studio.offAir')}
            data-testid="stop-video"
            onClick={() => stopVideo(broadcaster)}
          >
            <span class="stop-mark" />
          </GuardedButton>
        )}
      </div>
      {showsSettings && (
        <Sheet title={t('studio.settings')} onClose={() => setShowsSettings(false)}>
          {broadcaster.source === 'camera' ? (
            (['video', 'audio'] as const)
              .filter((kind) => kind === 'video' || hasAudio)
              .map((kind) => <DeviceSelect key={kind} kind={kind} broadcaster={broadcaster} devices={devices} />)
          ) : (
            <p class="muted">{t('studio.device.none')}</p>
          )}
          <Encoder id={id} />
        </Sheet>
      )}
    </section>
  );
}

type StatusProps = Pick<CameraProps, 'broadcaster' | 'hasStream' | 'isPrivate' | 'isOver'> & { isExternal: boolean };

const refusalText = (code: string | undefined): string =>
  code === 'replaced' ? t('studio.air.replaced') : t('studio.air.refused', { why: reason(code) });

function StreamStatus({ broadcaster, hasStream, isExternal, isPrivate, isOver }: StatusProps): VNode {
  // Frames that leave may not arrive, so the server must confirm the stream.
  const isUnconfirmed = broadcaster.onAir.value === 'live' && !hasStream && !isPrivate && !isOver;
  const state = isUnconfirmed ? 'connecting' : broadcaster.onAir.value;
  const isInterrupted = state === 'retrying' || state === 'noFrames';
  const stats = broadcaster.stats.value;
  const hasFailed = FAILURES.includes(state);
  const isLive = state === 'live' || (isExternal && !hasFailed);
  const text =
    state === 'refused'
      ? refusalText(broadcaster.code.value)
      : isLive
        ? t(isPrivate ? 'studio.air.rehearsal' : 'studio.air.live')
        : t(`studio.air.${state}`);
  return (
    <p class="air-state">
      <span
        role="status"
        class={hasFailed ? 'banner warn' : `badge ${isLive && !isPrivate ? 'live' : isInterrupted ? 'warn' : 'dark'}`}
      >
        {isLive && <span class="live-dot" aria-hidden="true" />}
        {text}
      </span>
      {state === 'live' && stats && stats.width > 0 && (
        <span class="badge dark money air-stats">
          {t('studio.airStats', { w: stats.width, h: stats.height, fps: stats.fps, kbps: stats.kbps })}
        </span>
      )}
    </p>
  );
}

function GoLive({ title, broadcaster, isPrivate, isExternal }: CameraProps & { isExternal: boolean }): VNode {
  const [source, setSource] = useState<Source>('camera');
  // Without HTTPS the choice stays, so that trying it explains what is missing.
  const sources = SOURCES.filter(([kind]) => kind !== 'screen' || canShareScreen() || !window.isSecureContext);
  const isPreviewing = broadcaster.onAir.value === 'preview';
  return (
    <div class="go-live">
      {isExternal && <p class="small">{t('studio.air.external')}</p>}
      {!isPreviewing && (
        <div class="segmented" role="group" aria-label={t('studio.source')}>
          {sources.map(([kind, Icon]) => (
            <button
              key={kind}
              type="button"
              aria-pressed={source === kind}
              data-source={kind}
              onClick={() => setSource(kind)}
            >
              <Icon />
              {t(`studio.source.${kind}`)}
            </button>
          ))}
        </div>
      )}
      <div class="row">
        {!isPreviewing && (
          <button
            type="button"
            class="button soft"
            data-testid="preview"
            onClick={() => void broadcaster.open(source, title)}
          >
            {t('studio.preview')}
          </button>
        )}
        <GuardedButton
          meaning={isPreviewing}
          class="button danger"
          data-testid="go-live"
          onClick={() => void broadcaster.start(broadcaster.source ?? source, title)}
        >
          {t(isPrivate ? 'studio.rehearse' : 'studio.goLive')}
        </GuardedButton>
      </div>
    </div>
  );
}

function DeviceButtons({ broadcaster, devices }: { broadcaster: Broadcaster; devices: MediaDeviceInfo[] }): VNode {
  const stream = broadcaster.preview.value;
  const isMuted = broadcaster.isMuted.value;
  const cameras = devices.filter(({ kind }) => kind === 'videoinput');
  const flip = () =>
    void switchDevice(broadcaster, 'video', otherCamera(stream?.getVideoTracks()[0]?.getSettings() ?? {}, cameras));
  return (
    <>
      {broadcaster.source === 'camera' && cameras.length > 1 && (
        <button
          type="button"
          class="icon-button glass"
          aria-label={t('studio.flip')}
          title={t('studio.flip')}
          data-testid="flip"
          onClick={flip}
        >
          <Flip />
        </button>
      )}
      {stream?.getAudioTracks()[0] && (
        <button
          type="button"
          class="icon-button glass"
          aria-label={t('studio.mute')}
          title={t('studio.mute')}
          aria-pressed={isMuted}
          data-testid="mute"
          onClick={() => broadcaster.setMuted(!isMuted)}
        >
          <Mic on={!isMuted} />
        </button>
      )}
    </>
  );
}

function DeviceSelect({
  kind,
  broadcaster,
  devices,
}: {
  kind: TrackKind;
  broadcaster: Broadcaster;
  devices: MediaDeviceInfo[];
}): VNode {
  const current = broadcaster.preview.value
    ?.getTracks()
    .find((track) => track.kind === kind)
    ?.getSettings().deviceId;
  const label = t(`studio.device.${kind}`);
  return (
    <div class="field">
      <label for={`device-${kind}`}>{label}</label>
      <select
        id={`device-${kind}`}
        value={current}
        onChange={(event) => void switchDevice(broadcaster, kind, { deviceId: event.currentTarget.value })}
      >
        {devices
          .filter((device) => device.kind === `${kind}input`)
          .map((device, index) => (
            <option key={device.deviceId} value={device.deviceId}>
              {device.label || `${label} ${index + 1}`}
            </option>
          ))}
      </select>
    </div>
  );
}
