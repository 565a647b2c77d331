/** A seller's pictures and films of an item: sent, made fit to be shown, put in order. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Good, Problem } from '../core/types';
import { en, type Key } from '../i18n/en';
import { reason, t } from '../i18n';
import { arrangeGoods, dropGood, listGoods, problemOf } from '../net/api';
import { upload } from '../net/upload';
import { useLooks } from '../state/looks';
import { Picture } from './picture';
import '../styles/gallery.css';

const LOOK_MS = 1_000;

interface Sending { id: number; name: string; bytes: number; sent: number; problem?: Problem; end: AbortController }

/** Why a file can't be shown. */
const whyNot = (why: string) => t((`goods.why.${why}` in en ? `goods.why.${why}` : 'goods.why.damaged') as Key);

function refused(problem: Problem): string {
  if (problem.code === 'unsupported') return whyNot('kind');
  return problem.code === 'too_large' ? whyNot('too_large') : reason(problem.code, problem);
}

/** `over`: it takes no more of them. */
export function Goods({ auction, over }: { auction: string; over: boolean }) {
  const [goods, setGoods] = useLooks(LOOK_MS, (signal) => listGoods(auction, 'seller', signal), [auction]);
  const [sending, setSending] = useState<Sending[]>([]);
  const [problem, setProblem] = useState<Problem | undefined>(undefined);
  const count = useRef(0);
  const change = (id: number, part: Partial<Sending> | undefined) =>
    setSending((all) => all.flatMap((one) => (one.id !== id ? [one] : part ? [{ ...one, ...part }] : [])));
  useEffect(() => () => setSending((all) => {
    all.forEach((one) => one.end.abort());
    return [];
  }), [auction]);
  const send = async (files: File[]) => {
    const mine = files.map((file) => ({ file, id: (count.current += 1), end: new AbortController() }));
    setSending((all) => [...all, ...mine.map(({ file, id, end }) => ({ id, name: file.name, bytes: file.size, sent: 0, end }))]);
    // One after the other: the first is seen soonest.
    for (const { file, id, end } of mine) {
      try {
        await upload(auction, file, end.signal, (sent) => change(id, { sent }));
        change(id, undefined);
      } catch (caught) {
        change(id, end.signal.aborted ? undefined : { problem: problemOf(caught) });
      }
    }
  };
  const say = (work: Promise<Good[]>) => {
    setProblem(undefined);
    work.then(setGoods, (caught) => setProblem(problemOf(caught)));
  };
  const move = (n: number, by: number) => {
    const ids = (goods ?? []).map((good) => good.id);
    ids.splice(n + by, 0, ...ids.splice(n, 1));
    say(arrangeGoods(auction, ids));
  };
  return (
    <section class="panel goods" aria-labelledby="goods-title" data-testid="goods" data-ready={goods?.filter((good) => good.work === 'ready').length}>
      <h2 id="goods-title">{t('goods.title')}</h2>
      <ul>
        {goods?.map((good, n) => (
          <li key={good.id} data-good={good.id} data-work={good.work}>
            {good.shown ? <Picture good={good} sizes="72px" label={good.name} /> : <span class="blank" aria-hidden="true" />}
            <div>
              <p class="name">{good.name}</p>
              {(good.work === 'working' || good.work === 'waiting') && <progress value={good.done_ppm} max={1_000_000} aria-label={t('goods.working')} />}
              {good.work === 'refused' && <p class="field-error">{whyNot(good.why ?? '')}</p>}
              {good.work === 'given_up' && <p class="field-error">{t('goods.givenUp')}</p>}
              <p class="tools">
                <button type="button" class="link" disabled={n === 0} onClick={() => move(n, -1)} aria-label={t('goods.up', { name: good.name })}>↑</button>
                <button type="button" class="link" disabled={n === goods.length - 1} onClick={() => move(n, 1)} aria-label={t('goods.down', { name: good.name })}>↓</button>
                <button type="button" class="link" onClick={() => say(dropGood(auction, good.id))}>{t('goods.drop')}</button>
              </p>
            </div>
          </li>
        ))}
        {sending.map((one) => (
          <li key={`s${one.id}`} data-sending={one.problem ? 'refused' : 'on'}>
            <span class="blank" aria-hidden="true" />
            <div>
              <p class="name">{one.name}</p>
              {one.problem ? <p class="field-error" role="alert">{refused(one.problem)}</p> : <progress value={one.sent} max={one.bytes} aria-label={t('goods.sending')} />}
              <button type="button" class="link" onClick={() => {
                one.end.abort();
                change(one.id, undefined);
              }}>{t(one.problem ? 'goods.gone' : 'goods.stop')}</button>
            </div>
          </li>
        ))}
      </ul>
      {problem && <p class="field-error" role="alert">{reason(problem.code, problem)}</p>}
      {!over && (
        <label class="button soft file">
          {t('goods.add')}
          <input type="file" multiple accept="image/jpeg,image/png,image/gif,image/webp,image/avif,image/heic,image/heif,.heic,.heif,.hif,video/mp4,video/quicktime,video/webm,.mkv" data-testid="add-goods" onChange={(e) => {
            void send([...(e.currentTarget.files ?? [])]);
            e.currentTarget.value = '';
          }} />
        </label>
      )}
      {!over && <p class="hint">{t('goods.hint')}</p>}
    </section>
  );
}
