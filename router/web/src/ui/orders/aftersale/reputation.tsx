/** A seller's average rating and sold count. It is part of the room's first load, so it imports little. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { compact, t } from '../../../i18n';
import { getReputation } from '../../../net/social';
import { Star } from '../../icons';

/** Read once, because an idle room makes no requests. Renders nothing for a seller without sales or ratings. */
export function SellerReputation({ seller }: { seller: string }): VNode | null {
  const [reputation, setReputation] = useState<Awaited<ReturnType<typeof getReputation>> | undefined>(undefined);
  useEffect(() => {
    const abort = new AbortController();
    setReputation(undefined);
    getReputation(seller, abort.signal).then(setReputation, () => undefined);
    return () => abort.abort();
  }, [seller]);
  if (!reputation || reputation.sold_count + reputation.rating_count === 0) return null;
  const { sold_count: sold, rating_count: count, average_rating: average } = reputation;
  return (
    <span class="reputation" data-testid="reputation">
      {average != null && (
        <span role="img" aria-label={t('rating.average', { average: average.toFixed(1), n: count })}>
          <Star />
          {`${average.toFixed(1)} (${compact(count)})`}
        </span>
      )}
      <span>{t('rating.sold', { n: compact(sold) })}</span>
    </span>
  );
}
