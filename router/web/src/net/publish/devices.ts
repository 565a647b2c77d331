/** Watches the seller's camera and microphone. It polls, because a dead track may fire no event. */
import { DeviceRecovery, type DeviceSample } from '../../core/publish/device';
import type { TrackKind } from '../capture';

const POLL_MS = 500;

export interface DeviceOwner {
  tracks: () => MediaStreamTrack[];
  isCameraStalled: () => boolean;
  /** Called at each poll with the devices that do not work. */
  onFaults: (kinds: TrackKind[]) => void;
  reopen: (kind: TrackKind) => Promise<void>;
}

export const isInterrupted = (track: MediaStreamTrack): boolean => track.muted || track.readyState === 'ended';

function conditionOf(track: MediaStreamTrack, owner: DeviceOwner): DeviceSample['condition'] {
  if (track.readyState === 'ended') return 'ended';
  if (track.muted) return 'muted';
  return track.kind === 'video' && owner.isCameraStalled() ? 'stalled' : 'working';
}

/** Reopens devices that have stopped, one at a time, until the returned function is called. */
export function watchDevices(owner: DeviceOwner): () => void {
  const recoveries = { video: new DeviceRecovery(), audio: new DeviceRecovery() };
  let isReopening = false;
  const poll = async (): Promise<void> => {
    const devices = owner.tracks().map((track) => ({
      kind: track.kind as TrackKind,
      condition: conditionOf(track, owner),
      isPageHidden: document.hidden,
      isPhone: matchMedia('(pointer: coarse)').matches,
    }));
    owner.onFaults(devices.filter(({ condition }) => condition !== 'working').map(({ kind }) => kind));
    const [due] = devices.filter((device) => recoveries[device.kind].shouldReopen(device, performance.now()));
    if (!due || isReopening) return;
    isReopening = true;
    await owner.reopen(due.kind).finally(() => (isReopening = false));
    recoveries[due.kind].onAttempt(performance.now());
  };
  const timer = setInterval(poll, POLL_MS);
  return () => clearInterval(timer);
}
