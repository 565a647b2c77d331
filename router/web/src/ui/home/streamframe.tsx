/** A recent frame of a live stream. It takes no viewer's seat, and is transparent until a frame has been decoded. */
import type { VNode } from 'preact';
import { useRef } from 'preact/hooks';
import { withTimeout } from '../../core/abort';
import { origin } from '../../net/origins';
import { usePolling } from '../../state/polling';

const POLL_MS = 8_000;

/** The file is an image, or a video of one frame. */
async function draw(file: Blob, canvas: HTMLCanvasElement, signal: AbortSignal): Promise<void> {
  // iOS loads no frame of a video that does not play.
  const source = file.type.startsWith('image/')
    ? new Image()
    : Object.assign(document.createElement('video'), { muted: true, playsInline: true, autoplay: true });
  source.src = URL.createObjectURL(file);
  try {
    await new Promise((resolve, reject) => {
      source.addEventListener(source instanceof Image ? 'load' : 'loadeddata', resolve);
      source.addEventListener('error', reject);
      signal.addEventListener('abort', reject);
    });
    [canvas.width, canvas.height] =
      source instanceof Image ? [source.width, source.height] : [source.videoWidth, source.videoHeight];
    canvas.getContext('2d')?.drawImage(source, 0, 0);
  } finally {
    URL.revokeObjectURL(source.src);
    // This frees the decoder.
    source.src = '';
  }
}

export function StreamFrame({ id }: { id: string }): VNode {
  const canvas = useRef<HTMLCanvasElement>(null);
  const refresh = async (stopped: AbortSignal): Promise<void> => {
    if (document.hidden) return;
    const signal = withTimeout(POLL_MS, stopped);
    const response = await fetch(`${origin()}/hls/${id}/preview`, { signal });
    const file = await response.blob();
    if (response.ok && canvas.current) await draw(file, canvas.current, signal);
  };
  usePolling(POLL_MS, refresh, [id]);
  return <canvas ref={canvas} class="stream-frame" aria-hidden="true" data-testid="stream-frame" />;
}
