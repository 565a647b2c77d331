/** A lot's number, photo and title, as the studio's lists show them. */
import type { ComponentChildren, VNode } from 'preact';
import { type Lot, shownNumber } from '../../../core/show';
import { money, t, tn } from '../../../i18n';
import type { OwnReserve } from '../../../net/listings';
import { uploads } from '../../../state/uploads';
import { Cover } from '../../cover';
import { durationLabel } from '../fields';
import { ReserveText } from '../reserve';

export function LotSummary({
  lot,
  preBids = 0,
  reserve,
  children,
}: {
  lot: Lot;
  preBids?: number | undefined;
  reserve?: OwnReserve | undefined;
  children: ComponentChildren;
}): VNode {
  return (
    <>
      <span class="thumb">
        <Cover id={lot.auction} known={lot.cover ?? null} />
        <span class="lot-number">{shownNumber(lot)}</span>
      </span>
      <span class="queue-text">
        <strong class="clamp">{lot.title}</strong>
        <span class="truncate money">{children}</span>
        <ReserveText reserve={reserve} currency={lot.currency} />
        {preBids > 0 && (
          <b class="badge accent" data-testid="pre-bid-count">
            {tn('studio.preBids', preBids)}
          </b>
        )}
      </span>
    </>
  );
}

export function WaitingNote({ lot }: { lot: Lot }): VNode {
  const terms = `${money(lot.start_price, lot.currency)} · ${durationLabel(lot.duration_ms)}`;
  const own = uploads.value.filter(({ owner }) => owner === lot.auction);
  if (own.some(({ problem }) => problem)) return <span class="field-error">{t('goods.failed')}</span>;
  return <>{own.length > 0 ? t('goods.sending') : lot.status === 'skipped' ? t('studio.lot.skipped') : terms}</>;
}
