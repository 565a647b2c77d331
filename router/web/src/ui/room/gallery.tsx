/** An item's pictures and films, for whoever looks at it: small in a row, large when they are chosen. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Good } from '../../core/types';
import { t } from '../../i18n';
import { playFilm } from '../../net/replay';
import { Back, Close, Forward, Play } from '../icons';
import { largest, Picture } from '../picture';
import '../../styles/gallery.css';

const label = (good: Good, n: number) => t(good.kind === 'film' ? 'gallery.video' : 'gallery.photo', { n: n + 1 });

/** A long detail image scrolls at its full width, so that its text stays readable. */
const isTall = ({ kind, shown }: Good) => kind !== 'film' && !!shown && shown.h > 2.5 * shown.w;

export function Gallery({ goods }: { goods: Good[] | undefined }) {
  const [open, setOpen] = useState<number | undefined>(undefined);
  if (!goods || goods.length === 0) return null;
  const large = open === undefined ? undefined : goods[open];
  return (
    <section class="gallery" aria-label={t('gallery.title')} data-testid="gallery" data-count={goods.length}>
      <ul>
        {goods.map((good, n) => (
          <li key={good.id}>
            <button type="button" onClick={() => setOpen(n)} data-good={good.id} data-kind={good.kind}>
              <Picture good={good} sizes={n === 0 ? '400px' : '120px'} label={label(good, n)} />
              {good.kind === 'film' && (
                <span class="badge dark" aria-hidden="true">
                  <Play />
                </span>
              )}
            </button>
          </li>
        ))}
      </ul>
      {large && open !== undefined && <Large good={large} n={open} last={goods.length - 1} go={setOpen} />}
    </section>
  );
}

function Large({ good, n, last, go }: { good: Good; n: number; last: number; go: (n: number | undefined) => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current?.showModal(), []);
  const turn = (by: number) => go(Math.min(last, Math.max(0, n + by)));
  return (
    <dialog
      ref={dialog}
      data-theme="dark"
      class={isTall(good) ? 'large tall' : 'large'}
      aria-label={label(good, n)}
      onClose={() => go(undefined)}
      onKeyDown={(e) => (e.key === 'ArrowLeft' ? turn(-1) : e.key === 'ArrowRight' && turn(1))}
    >
      {good.kind === 'film' ? (
        <Film key={good.id} good={good} n={n} />
      ) : (
        <Picture key={good.id} good={good} sizes="(max-width: 1240px) 100vw, 1240px" label={label(good, n)} />
      )}
      <div class="row">
        <button
          type="button"
          class="icon-button glass"
          aria-label={t('gallery.previous')}
          data-again
          disabled={n === 0}
          onClick={() => turn(-1)}
        >
          <Back />
        </button>
        <span class="money">
          {n + 1} / {last + 1}
        </span>
        <button
          type="button"
          class="icon-button glass"
          aria-label={t('gallery.next')}
          data-again
          disabled={n === last}
          onClick={() => turn(1)}
        >
          <Forward />
        </button>
        <button
          type="button"
          class="icon-button glass"
          aria-label={t('ui.close')}
          onClick={() => dialog.current?.close()}
        >
          <Close />
        </button>
      </div>
    </dialog>
  );
}

function Film({ good, n }: { good: Good; n: number }) {
  const video = useRef<HTMLVideoElement>(null);
  const [failed, setFailed] = useState(false);
  useEffect(
    () => (video.current ? playFilm(video.current, `${good.at}/index.m3u8`, () => setFailed(true)) : undefined),
    [good.at],
  );
  return failed ? (
    <p role="status">{t('gallery.unplayable')}</p>
  ) : (
    <video
      ref={video}
      data-testid="film"
      poster={largest(good)}
      controls
      playsInline
      aria-label={label(good, n)}
      width={good.shown?.w}
      height={good.shown?.h}
    />
  );
}
