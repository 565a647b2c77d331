/** An order's rating, and a seller's latest ratings. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { AfterSale, OrderRating } from '../../../core/aftersale';
import { orderHref, orderKey, type OrderPage } from '../../../core/order';
import { t, when } from '../../../i18n';
import { getAfterSale, listSellerRatings, rateOrder, removeRating } from '../../../net/aftersale';
import { type Hat, isOperator } from '../../../net/session';
import { useSingleAction } from '../../../state/action';
import { useEditor } from '../../../state/editor';
import { explainOutdated, type Facts } from '../../../state/outdated';
import { usePolling } from '../../../state/polling';
import { Star } from '../../icons';
import { textProps } from '../../kit/controls';
import { confirmAction } from '../../kit/dialog';
import { EditorStatus } from '../../kit/editorstatus';
import { ErrorLine } from '../../kit/states';
import '../../../styles/aftersale.css';

const STARS = [1, 2, 3, 4, 5];
const RATINGS_POLL_MS = 60_000;

interface Rated {
  rating: OrderRating | null | undefined;
}

const toDraft = ({ rating }: Rated) => ({ stars: rating?.stars ?? 0, comment: rating?.comment ?? '' });

const factsOf = ({ rating }: Rated): Facts => ({
  [t('rating.title')]: rating && t('rating.stars', { n: rating.stars }),
  [t('rating.comment')]: rating?.comment,
});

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
  const [isChanging, setChanging] = useState(false);
  const { problem, run } = useSingleAction();
  const { rating, can_rate: canRate, changeable_until_ms: untilMs } = summary;
  if (!rating && !canRate)
    return summary.rating_removed ? (
      <p class="banner" data-testid="rating-removed">
        {t('rating.removed')}
      </p>
    ) : null;
  const load = async () => ({ rating: (await getAfterSale(order, hat).finally(reload)).rating });
  const remove = (): void =>
    confirmAction({ title: t('rating.askRemove'), text: t('rating.warnRemove'), yes: t('rating.remove') }, () =>
      run(() => removeRating(order, rating?.etag).then(reload, explainOutdated<Rated>({ rating }, load, factsOf))),
    );
  const finish = (): void => {
    setChanging(false);
    reload();
  };
  const isEditing = canRate && (!rating || isChanging);
  return (
    <section class="panel stack" data-testid="rating">
      <div class="panel-head">
        <h2>{t(isEditing ? 'rating.ask' : 'rating.title')}</h2>
        {canRate && !isEditing && (
          <button type="button" class="button soft small" data-action="change_rating" onClick={() => setChanging(true)}>
            {t('rating.change')}
          </button>
        )}
        {order.role === 'operator' && (
          <button type="button" class="button ghost-danger small" data-action="remove_rating" onClick={remove}>
            {t('rating.remove')}
          </button>
        )}
      </div>
      {isEditing ? (
        <RatingForm
          record={{ rating }}
          load={load}
          write={async (draft, shown) => ({
            rating: await rateOrder(order, hat, draft, shown.rating ? shown.rating.etag : 'none'),
          })}
          onEdit={() => setChanging(true)}
          onSaved={finish}
        />
      ) : (
        rating && <RatingView rating={rating} />
      )}
      {untilMs != null && <p class="hint">{t('rating.changeable', { when: when(untilMs) })}</p>}
      <ErrorLine problem={problem} />
    </section>
  );
}

interface RatingFormProps {
  record: Rated;
  load: () => Promise<Rated>;
  write: (draft: ReturnType<typeof toDraft>, shown: Rated) => Promise<Rated>;
  /** Keeps the form open if a poll finds a rating from another device. */
  onEdit: () => void;
  onSaved: () => void;
}

function RatingForm({ record, load, write, onEdit, onSaved }: RatingFormProps): VNode {
  const editor = useEditor({ record, toDraft, load });
  const { stars, comment } = editor.draft;
  const submit = (event: Event): void => {
    event.preventDefault();
    editor.save((shown) => write({ stars, comment: comment.trim() }, shown), onSaved);
  };
  return (
    <form class="stack" onSubmit={submit} onInput={onEdit}>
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
              onChange={() => editor.change({ stars: star })}
            />
            <Star />
          </label>
        ))}
      </fieldset>
      {stars > 0 && (
        <>
          <label class="field">
            {t('rating.comment')}
            <textarea {...textProps(editor, 'comment')} rows={2} maxLength={500} />
            <span class="hint">
              {t('rating.public')} {t('rating.counts')}
            </span>
          </label>
          <EditorStatus
            editor={editor}
            labels={{ stars: [t('rating.title'), (n) => t('rating.stars', { n })], comment: t('rating.comment') }}
          />
          <button type="submit" class="button" aria-disabled={editor.isBusy}>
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
