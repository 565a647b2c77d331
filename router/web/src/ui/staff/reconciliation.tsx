/** Compares the orders and ledgers with the card processor, and says what to do about each difference. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { ReconciliationPage } from '../../core/books';
import { isKey, t } from '../../i18n';
import { listNames } from '../../net/api';
import { getReconciliation } from '../../net/books';
import { findNames } from '../../state/names';
import { usePaged } from '../../state/paged';
import { usePaymentSetup } from '../../state/payments';
import { submitted } from '../kit/forms';
import { partyName } from '../kit/names';
import { PageEnd } from '../kit/states';

const DAY_MS = 86_400_000;
const PERIOD_DAYS = [7, 30, 120];

type Finding = ReconciliationPage['differences'][number];

/** It runs only on request, because it uses the site's rate limit at the processor. */
export function Reconciliation(): VNode | null {
  const [sinceMs, setSinceMs] = useState<number | undefined>(undefined);
  if (!usePaymentSetup()?.takes_cards) return null;
  const start = (event: Event) => setSinceMs(Date.now() - Number(submitted(event)('days')) * DAY_MS);
  return (
    <section class="panel stack books" data-testid="reconciliation">
      <h2>{t('reconcile.title')}</h2>
      <p class="muted small">{t('reconcile.text')}</p>
      <form class="books-controls" data-transient onSubmit={start}>
        <select name="days" aria-label={t('dashboard.period')}>
          {PERIOD_DAYS.map((n) => (
            <option key={n} value={n}>
              {t('reconcile.days', { n })}
            </option>
          ))}
        </select>
        <button type="submit" class="button soft small">
          {t('reconcile.run')}
        </button>
      </form>
      {sinceMs !== undefined && <Report key={sinceMs} sinceMs={sinceMs} />}
    </section>
  );
}

function Report({ sinceMs }: { sinceMs: number }): VNode {
  const list = usePaged(async (cursor, signal) => {
    const page = await getReconciliation(sinceMs, cursor, signal);
    void findNames([...page.differences, ...page.in_flight].map(({ seller }) => seller).filter(Boolean), listNames);
    return { items: [page], next: page.next };
  });
  const pages = list.items ?? [];
  useEffect(() => (list.next ? list.more() : undefined), [pages.length]);
  const differences = pages.flatMap((page) => page.differences);
  const isDone = pages.length > 0 && !list.next;
  const progress = isDone ? 'done' : list.problem ? 'stopped' : 'running';
  const counts = { charges: pages.reduce((sum, page) => sum + page.charges, 0), n: differences.length };
  return (
    <>
      <p class={isDone ? `banner ${counts.n > 0 ? 'warn' : 'good'}` : 'banner'} role="status" data-progress={progress}>
        {t(`reconcile.${progress}`, counts)}
      </p>
      {list.problem && <PageEnd list={list} />}
      <Findings title={t('reconcile.differences')} findings={differences} />
      <Findings title={t('reconcile.inFlight')} findings={pages.flatMap((page) => page.in_flight)} />
    </>
  );
}

function Findings({ title, findings }: { title: string; findings: Finding[] }): VNode | null {
  if (findings.length === 0) return null;
  return (
    <>
      <h3>{title}</h3>
      <ul class="ledger-entries">
        {findings.map((finding, index) => (
          <FindingRow key={index} finding={finding} />
        ))}
      </ul>
    </>
  );
}

/** A later release may add kinds and advice. */
function FindingRow({ finding: { kind, advice, explanation, seller, order, charge } }: { finding: Finding }): VNode {
  const kindKey = `reconcile.kind.${kind}`;
  const adviceKey = `reconcile.advice.${advice}`;
  return (
    <li data-finding={kind} data-advice={advice}>
      <strong>{isKey(kindKey) ? t(kindKey) : kind}</strong>
      <p class="small">{t(isKey(adviceKey) ? adviceKey : 'reconcile.advice.investigate')}</p>
      <p class="hint" lang="en">
        {explanation}
      </p>
      {charge && <code class="hint">{charge}</code>}
      <div class="case-links">
        {seller && (
          <a class="link" href={`/staff?tab=books&seller=${encodeURIComponent(seller)}`}>
            {partyName(seller)}
          </a>
        )}
        {order && (
          <a class="link" href={`/staff?tab=orders&q=${encodeURIComponent(order)}`}>
            {t('order.number', { number: order })}
          </a>
        )}
      </div>
    </li>
  );
}
