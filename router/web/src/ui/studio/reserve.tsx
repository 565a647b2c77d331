/** Shows a seller their own reserve, and the bid that missed it. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { money, t } from '../../i18n';
import { getReserve, type OwnReserve } from '../../net/listings';

interface ReserveProps {
  reserve: OwnReserve | undefined;
  currency: string;
}

export function ReserveText({ reserve, currency }: ReserveProps): VNode | null {
  if (reserve?.amount == null) return null;
  const amount = money(reserve.amount, currency);
  return (
    <span class="hint money own-reserve" data-testid="own-reserve">
      {reserve.top_bid === undefined
        ? t('studio.reserve', { amount })
        : t('studio.reserve.missed', { amount, bid: money(reserve.top_bid, currency) })}
    </span>
  );
}

interface ReserveOfProps {
  id: string;
  currency: string;
  /** A change reads the reserve again. */
  revision?: unknown;
}

/** Reads one auction's reserve. It shows nothing if that fails, or if there is none. */
export function ReserveOf({ id, currency, revision }: ReserveOfProps): VNode {
  const [reserve, setReserve] = useState<OwnReserve | undefined>(undefined);
  useEffect(() => {
    const abort = new AbortController();
    setReserve(undefined);
    getReserve(id, abort.signal).then(setReserve, () => undefined);
    return () => abort.abort();
  }, [id, revision]);
  return <ReserveText reserve={reserve} currency={currency} />;
}
