/** Who opened a dispute and why, and the record of the sale that staff decide it on. */
import type { VNode } from 'preact';
import type { OrderDispute } from '../../../core/aftersale';
import { href } from '../../../core/routes';
import { t, when } from '../../../i18n';
import { usePolling } from '../../../state/polling';
import { Download, Gavel, Play } from '../../icons';

/** A node that has the clip may come back. */
const CLIP_POLL_MS = 30_000;

export function DisputeLine({ dispute }: { dispute: OrderDispute }): VNode {
  const { reason, opened_by: openedBy, opened_ms: openedMs } = dispute;
  return (
    <>
      {[reason && t(`problem.reason.${reason}`), t(`dispute.by.${openedBy}`), when(openedMs)]
        .filter(Boolean)
        .join(' · ')}
    </>
  );
}

export function Evidence({ auction }: { auction: string }): VNode {
  const { data: found } = usePolling(
    CLIP_POLL_MS,
    async (signal) => (await import('../../../net/replay')).find(auction, 0, signal),
    [auction],
  );
  const clip = found?.receipt?.clip;
  return (
    <section class="panel stack" data-testid="evidence">
      <h2>{t('evidence.title')}</h2>
      <div class="evidence-links">
        <a class="button soft small" href={href({ page: 'room', id: auction })} target="_blank" rel="noopener">
          <Gavel />
          {t('room.log')}
        </a>
        <a class="button soft small" href={`/api/v1/auctions/${auction}/export`} download={`${auction}.jsonl`}>
          <Download />
          {t('evidence.export')}
        </a>
        {clip && (
          <a class="button soft small" href={clip.file} target="_blank" rel="noopener" data-testid="clip">
            <Play />
            {t('evidence.clip')}
          </a>
        )}
      </div>
      {found && !clip && (
        <p class="hint" data-testid="no-clip">
          {t(found.receipt ? 'evidence.noClip' : 'evidence.clipFailed')}
        </p>
      )}
    </section>
  );
}
