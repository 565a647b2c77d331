/** Warnings about the video and audio that this page publishes. */
import type { VNode } from 'preact';
import { t } from '../../i18n';
import type { Broadcaster } from '../../net/whip';

export function PublishWarnings({ broadcaster }: { broadcaster: Broadcaster }): VNode {
  const device = broadcaster.faultyDevice.value;
  const stopped = device ?? (broadcaster.onAir.value === 'noFrames' ? 'frames' : undefined);
  return (
    <>
      {stopped && (
        <p class="banner warn" role="alert" data-stopped={stopped}>
          {t(`studio.stopped.${stopped}`)}
        </p>
      )}
      {device && (
        <button type="button" class="button soft" data-testid="reopen" onClick={() => void broadcaster.reopen(device)}>
          {t(`studio.reopen.${device}`)}
        </button>
      )}
      {broadcaster.isLagging.value && (
        <p class="banner warn" role="alert" data-warning="source_lagging">
          {t('studio.warning.browserLagging')}
        </p>
      )}
      {broadcaster.isUnfitForHls.value && (
        <p class="banner warn" role="alert" data-warning="codec_unfit_for_hls">
          {t('studio.warning.browserCodec')}
        </p>
      )}
    </>
  );
}
