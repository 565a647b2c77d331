/** Samples a publisher's connection, and restarts ICE when the network changes or the node falls silent. */
import { withTimeout } from '../../core/abort';
import { type Sent, together } from '../../core/layers';
import { type FrameFlow, FrameMeter } from '../../core/publish/frames';
import { LinkRecovery } from '../../core/publish/link';
import { bytesIn } from '../../core/stats';
import type { MediaSession } from '../mediasession';
import { onNetworkChange } from '../network';
import { everywhere } from '../origins';

const SAMPLE_MS = 250;
const PROBE_TIMEOUT_MS = 2_000;
const PROBED_EDGES = 3;

export interface PublishHealth {
  isConnected: boolean;
  frames: FrameFlow;
  sent: Sent;
}

interface MonitorEvents {
  onHealth: (health: PublishHealth) => void;
  /** Only a new session can help. */
  onLost: () => void;
}

/** Any response counts, even a proxy's error. */
function canReachEdge(): Promise<boolean> {
  const request: RequestInit = { mode: 'no-cors', cache: 'no-store', signal: withTimeout(PROBE_TIMEOUT_MS) };
  const probes = everywhere()
    .slice(0, PROBED_EDGES)
    .map((edge) => fetch(`${edge}/healthz`, request));
  return Promise.any(probes).then(
    () => true,
    () => false,
  );
}

/** Monitors a session that has connected, until the returned function is called. */
export function monitorSession(session: MediaSession, { onHealth, onLost }: MonitorEvents): () => void {
  let previous = { bytes: 0, atMs: performance.now() };
  let isStopped = false;
  const link = new LinkRecovery(previous.atMs);
  const meter = new FrameMeter(previous.atMs);
  const probe = async (sentAtMs: number): Promise<void> => {
    if (await canReachEdge()) link.onReachable(sentAtMs);
  };
  const restart = async (): Promise<void> => {
    const isAccepted = await session.restartIce().catch(() => false);
    link.onRestartResult(isAccepted ? 'accepted' : 'failed', performance.now());
  };
  const sample = async (): Promise<void> => {
    const report = await session.pc.getStats().catch(() => undefined);
    // A session that was replaced meanwhile stays open for a while. Its silence must not end its successor.
    if (isStopped) return;
    const nowMs = performance.now();
    const rows = [...(report?.values() ?? [])] as RTCOutboundRtpStreamStats[];
    const action = link.onSample(bytesIn(rows), nowMs);
    if (action === 'replace') return onLost();
    if (action === 'probe') void probe(nowMs);
    if (action === 'restart') void restart();
    const { bytes, ...largest } = together(rows);
    const kbps = Math.round((Math.max(0, bytes - previous.bytes) * 8) / (nowMs - previous.atMs));
    previous = { bytes, atMs: nowMs };
    timer = window.setTimeout(sample, SAMPLE_MS);
    onHealth({
      isConnected: session.pc.connectionState === 'connected' && !link.isSilent(nowMs),
      frames: meter.onSample(rows, nowMs),
      sent: { kbps, ...largest },
    });
  };
  let timer = window.setTimeout(sample, SAMPLE_MS);
  const stopListening = onNetworkChange(restart);
  return () => {
    isStopped = true;
    window.clearTimeout(timer);
    stopListening();
  };
}
