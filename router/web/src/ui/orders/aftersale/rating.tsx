/** An order's rating, and a seller's latest ratings. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { AfterSale, OrderRating } from '../../../core/aftersale';
import { orderHref, orderKey, type OrderPage } from '../../../core/order';
import { t, when } from '../../../i18n';
import { listSellerRatings, rateOrder, removeRating } from '../../../net/aftersale';
import { type Hat, isOperator } from '../../../net/session';
import { useSingleAction } from '../../../state/action';
import { usePolling } from '../../../state/polling';
import { Star } from '../../icons';
import { Confirm } from '../../kit/dialog';
import { submitted } from '../../kit/forms';
import { ErrorLine } from '../../kit/states';
import '../../../styles/aftersale.css';

const STARS = [1, 2, 3, 4, 5];
const RATINGS_POLL_MS = 60_000;

function RatingView({ rating }: { rating: OrderRating }): VNode {
  return (
    <>
      <p class="stars" role="img" aria-label={t('rating.stars', { n: rating.stars })} data-stars={rating.stars}>
        {STARS.map((star) => (
          <span key={star} class={star <= rating.stars ? 'on' : undefined}>
            <Star />
          </span>
        ))}
      </p>
      {rating.comment && <p class="rating-comment">{rating.comment}</p>}
    </>
  );
}

export function RatingPanel({
  order,
  hat,
  summary,
  reload,
}: {
  order: OrderPage;
  hat: Hat;
  summary: AfterSale;
  reload: () => void;
}): VNode | null {
  const [mode, setMode] = useState<'view' | 'edit' | 'remove'>('view');
  const { isBusy, problem, run } = useSingleAction();
  const { rating, can_rate: canRate, changeable_until_ms: untilMs } = summary;
  if (!rating && !canRate)
    return summary.rating_removed ? (
      <p class="banner" data-testid="rating-removed">
        {t('rating.removed')}
      </p>
    ) : null;
  const change = (request: () => Promise<unknown>) =>
    run(async () => {
      await request();
      setMode('view');
      reload();
    });
  const isEditing = canRate && (!rating || mode === 'edit');
  return (
    <section class="panel stack" data-testid="rating">
      <div class="panel-head">
        <h2>{t(isEditing ? 'rating.ask' : 'rating.title')}</h2>
        {canRate && !isEditing && (
          <button type="button" class="button soft small" data-action="change_rating" onClick={() => setMode('edit')}>
            {t('rating.change')}
          </button>
        )}
        {order.role === 'operator' && (
          <button
            type="button"
            class="button ghost-danger small"
            data-action="remove_rating"
            onClick={() => setMode('remove')}
          >
            {t('rating.remove')}
          </button>
        )}
      </div>
      {isEditing ? (
        <RatingForm
          rating={rating ?? undefined}
          isBusy={isBusy}
          onRate={(stars, comment) => change(() => rateOrder(order, hat, stars, comment))}
        />
      ) : (
        rating && <RatingView rating={rating} />
      )}
      {untilMs != null && <p class="hint">{t('rating.changeable', { when: when(untilMs) })}</p>}
      <ErrorLine problem={problem} />
      {mode === 'remove' && (
        <Confirm
          title={t('rating.askRemove')}
          text={t('rating.warnRemove')}
          yes={t('rating.remove')}
          danger
          onYes={() => {
            setMode('view');
            change(() => removeRating(order));
          }}
          onNo={() => setMode('view')}
        />
      )}
    </section>
  );
}

function RatingForm({
  rating,
  isBusy,
  onRate,
}: {
  rating: OrderRating | undefined;
  isBusy: boolean;
  onRate: (stars: number, comment: string) => void;
}): VNode {
  const [stars, setStars] = useState(rating?.stars ?? 0);
  return (
    <form class="stack" onSubmit={(event) => onRate(stars, submitted(event)('comment'))}>
      <fieldset class="stars star-input">
        <legend class="quiet">{t('rating.title')}</legend>
        {STARS.map((star) => (
          <label key={star} class={star <= stars ? 'on' : undefined}>
            <input
              type="radio"
              name="stars"
              value={star}
              aria-label={t('rating.stars', { n: star })}
              checked={star === stars}
              onChange={() => setStars(star)}
            />
            <Star />
          </label>
        ))}
      </fieldset>
      {stars > 0 && (
        <>
          <label class="field">
            {t('rating.comment')}
            <textarea name="comment" rows={2} maxLength={500} defaultValue={rating?.comment ?? ''} />
            <span class="hint">
              {t('rating.public')} {t('rating.counts')}
            </span>
          </label>
          <button type="submit" class="button" aria-disabled={isBusy}>
            {t('rating.send')}
          </button>
        </>
      )}
    </form>
  );
}

export function SellerRatings({ seller }: { seller: string }): VNode | null {
  const { data: ratings } = usePolling(RATINGS_POLL_MS, (signal) => listSellerRatings(seller, signal), [seller]);
  if (!ratings?.length) return null;
  return (
    <section class="stack seller-ratings" data-testid="seller-ratings">
      <h2>{t('rating.recent')}</h2>
      <ul>
        {ratings.map((rating) => (
          <li key={orderKey(rating.lot)} class="panel">
            <RatingView rating={rating} />
            <p class="hint">{`${rating.lot.title} · ${when(rating.rated_ms)}`}</p>
            {isOperator.value && (
              <a class="link" href={orderHref(rating.lot)}>
                {t('dispute.openOrder')}
              </a>
            )}
          </li>
        ))}
      </ul>
    </section>
  );
}
