/** Opens cameras and microphones. */

export type TrackKind = 'video' | 'audio';
export interface DeviceChoice {
  deviceId?: string | undefined;
  facingMode?: string;
}

const CONSTRAINTS: Record<TrackKind, MediaTrackConstraints> = {
  video: { width: { ideal: 1280 }, height: { ideal: 720 }, frameRate: { ideal: 30 } },
  audio: { echoCancellation: true },
};

const errorName = (error: unknown): string | undefined => (error instanceof DOMException ? error.name : undefined);

export const isMissingDevice = (error: unknown): boolean => errorName(error) === 'NotFoundError';

/** Opens the camera and microphone, or the camera alone if the microphone is missing or busy. */
export async function openCamera(): Promise<MediaStream> {
  try {
    return await navigator.mediaDevices.getUserMedia(CONSTRAINTS);
  } catch (error) {
    // The error does not say which device failed. After a refusal, a second request would only prompt again.
    if (errorName(error) === 'NotAllowedError') throw error;
    return navigator.mediaDevices.getUserMedia({ video: CONSTRAINTS.video });
  }
}

/** Returns `undefined` if the device is missing, busy or not permitted. */
export async function captureTrack(
  kind: TrackKind,
  { deviceId, facingMode }: DeviceChoice,
): Promise<MediaStreamTrack | undefined> {
  const constraints = {
    ...CONSTRAINTS[kind],
    ...(deviceId && { deviceId: { exact: deviceId } }),
    ...(facingMode && { facingMode }),
  };
  try {
    return (await navigator.mediaDevices.getUserMedia({ [kind]: constraints })).getTracks()[0];
  } catch {
    return undefined;
  }
}

/** The opposite camera on a phone, whose several rear lenses count as one, and the next camera elsewhere. */
export function otherCamera(current: MediaTrackSettings, cameras: readonly { deviceId: string }[]): DeviceChoice {
  if (current.facingMode === 'user') return { facingMode: 'environment' };
  if (current.facingMode === 'environment') return { facingMode: 'user' };
  const index = cameras.findIndex(({ deviceId }) => deviceId === current.deviceId);
  return { deviceId: cameras[(index + 1) % cameras.length]?.deviceId };
}
