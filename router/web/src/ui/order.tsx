/** What becomes of a sale, for the two whom it concerns: pay or let go; deliver, set a time, offer it to the next bidder or end it. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { formatMoney } from '../core/money';
import { isSecondChance, type Told } from '../core/order';
import { refetcher } from '../core/refetch';
import type { Order, Problem } from '../core/types';
import { locale, reason, t, when } from '../i18n';
import { getOrder, type OrderStep, problemOf, takeOrder } from '../net/api';
import { type Hat, users } from '../net/session';
import { watch } from '../net/watch';
import { Again } from './again';
import { Ask } from './ask';

const DUE_HOURS = 48;
/** For nodes that do not push changes. */
const POLL_MS = 5_000;
const TIMER_MAX_MS = 2 ** 31 - 1;

/** Steps that nobody can take back. */
type Final = 'decline' | 'end' | 'release';

/**
 * `first`: as a list has it already, which hears of each change by `onChange`. Draws nothing for whom it doesn't concern.
 * `role`: only the seller and the winner (`party`) fetch it unasked. Others do when the edge says that it concerns them.
 */
export function OrderCard({ auction, hat, role = 'party', first, onChange }: { auction: string; hat: Hat; role?: 'party' | 'bidder' | 'viewer'; first?: Order; onChange?: (order: Order | null) => void }) {
  const [order, setOrder] = useState<Told>(first);
  const [problem, setProblem] = useState<Problem | undefined>(undefined);
  const [busy, setBusy] = useState(false);
  const [asking, ask] = useState<Final | undefined>(undefined);
  const me = users[hat].value?.id;
  const isShown = useRef(false);
  isShown.current = order != null;
  const isFinal = order?.stage === 'settled';
  useEffect(() => {
    if (me === undefined || isFinal) return undefined;
    const fetcher = refetcher(async (stopped) => {
      try {
        const next = await getOrder(auction, hat);
        if (!stopped.aborted) setOrder(next);
      } catch (caught) {
        if (problemOf(caught).code !== 'not_sold') throw caught;
        // Who has nothing to do with it is told that there is none: for whom it was, it has ended.
        if (!stopped.aborted) setOrder((known) => (known ? { ...known, stage: 'free' } : null));
      }
    });
    if (role === 'party') fetcher.run();
    const unwatch = watch(hat, { what: 'order', a: auction }, POLL_MS, ({ t: why }) => {
      if (why === 'invalidate' || isShown.current || (why === 'poll' && role !== 'viewer')) fetcher.run();
    });
    return () => {
      fetcher.stop();
      unwatch();
    };
  }, [auction, hat, me, role, isFinal]);
  // No frame says that the payment deadline has passed.
  const [, setOverdue] = useState<number | undefined>(undefined);
  const due = order?.due_ms;
  useEffect(() => {
    if (due == null) return undefined;
    const timer = window.setTimeout(() => setOverdue(due), Math.min(TIMER_MAX_MS, due - Date.now() + 100));
    return () => window.clearTimeout(timer);
  }, [due]);
  useEffect(() => {
    if (order !== undefined) onChange?.(order);
  }, [order]);
  if (!order || (order.to !== me && order.seller !== me)) return null;
  const take = async (step: OrderStep) => {
    ask(undefined);
    setBusy(true);
    setProblem(undefined);
    try {
      setOrder(await takeOrder(auction, step, hat));
    } catch (caught) {
      setProblem(problemOf(caught));
    }
    setBusy(false);
  };
  const { stage } = order;
  const mine = order.to === me;
  const amount = formatMoney(order.amount, order.currency, locale.value);
  const late = order.due_ms != null && order.due_ms <= Date.now();
  const next = order.next ?? 0;
  const words = isSecondChance(order, me) ? 'order.buyer.offered' : (`order.${mine ? 'buyer' : 'seller'}.${stage}` as const);
  const button = (step: OrderStep, label: string, tone: string) => <button type="button" class={`button ${tone}`} disabled={busy} data-step={step.step} onClick={() => void take(step)}>{label}</button>;
  const final = (step: Final, tone: string) => <button type="button" class={`button ${tone}`} disabled={busy} data-step={step} onClick={() => ask(step)}>{t(`order.${step}`)}</button>;
  const can = { decline: mine && stage === 'open', end: !mine && stage === 'open' && late && next === 0, release: !mine && stage === 'held' };
  // It may have gone on while it was asked.
  const asked = asking && can[asking] ? asking : undefined;
  return (
    <div class="order" role="group" aria-label={t('order.title')} data-testid="order" data-stage={stage} data-offer={order.offer}>
      <p role="status">{t(words, { amount })}{order.due_ms != null && ` ${t('order.due', { when: when(order.due_ms) })}`}</p>
      {!mine && stage === 'free' && next === 0 && <p class="hint">{t('order.nobody')}</p>}
      {asked && <Ask text={t(`order.${asked}Ask`)} yes={t(`order.${asked}`)} no={t('order.back')} onYes={() => void take({ step: asked })} onNo={() => ask(undefined)} />}
      {!asked && (
        <div class="lever-row">
          {mine && stage === 'open' && button({ step: 'pay' }, t('order.pay', { amount }), '')}
          {can.decline && final('decline', 'soft')}
          {!mine && stage === 'open' && order.due_ms == null && button({ step: 'due', hours: DUE_HOURS }, t('order.setDue', { n: DUE_HOURS }), 'soft')}
          {!mine && stage === 'held' && button({ step: 'settle' }, t('order.settle'), '')}
          {can.release && final('release', 'ghost-danger')}
          {!mine && (stage === 'free' || late) && next > 0 && button({ step: 'offer' }, t('order.offer'), '')}
          {can.end && final('end', 'soft')}
          {!mine && stage === 'free' && next === 0 && <Again id={auction} />}
        </div>
      )}
      {problem && <p class="field-error" role="alert">{reason(problem.code, problem)}</p>}
    </div>
  );
}
