/** "LIVE", or the age of the frame on screen. */
import type { VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import { t } from '../../i18n';
import { delayS, isDelayed, isLive } from '../../state/frameage';
import { announce } from '../announce';

export function AgeBadge({ isPlaying, isHls }: { isPlaying: boolean; isHls: boolean }): VNode | null {
  if (isDelayed.value || (isHls && isPlaying)) return <DelayBadge />;
  if (!isPlaying || !isLive.value) return null;
  return (
    <span class="badge live">
      <span class="live-dot" aria-hidden="true" />
      {t('video.live')}
    </span>
  );
}

/** Not a live region: the figure changes too often to be read out. */
function DelayBadge(): VNode {
  const seconds = delayS.value;
  useEffect(() => announce(`${t('video.delayed')}. ${t('video.delayedHint')}`), []);
  return (
    <span class="badge dark video-age" title={t('video.delayedHint')} data-testid="video-delay" data-seconds={seconds}>
      {seconds === undefined ? t('video.delayed') : t('video.delayedBy', { s: seconds })}
      <span class="quiet">. {t('video.delayedHint')}</span>
    </span>
  );
}
