/** The batches in which a seller's balance has been paid out, newest first. */
import type { VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import type { BalancePayout } from '../../core/books';
import { money, nameOf, t, when } from '../../i18n';
import { listPayouts } from '../../net/books';
import { usePaged } from '../../state/paged';
import { usePolling } from '../../state/polling';
import { Disclosure } from '../kit/disclosure';
import { PageEnd, WarningBanner } from '../kit/states';

const POLL_MS = 15_000;
const RECENT_COUNT = 5;
const PAGE_SIZE = 50;
const TONES: Record<string, string> = { requested: 'accent', accepted: 'accent', paid: 'good', failed: 'bad' };

/** Only the newest are polled. A new `revision` reads them at once. */
export function PayoutBatches({ seller, revision }: { seller: string | undefined; revision: string }): VNode {
  const {
    data: recent,
    hasFailed,
    reload,
  } = usePolling(POLL_MS, (signal) => listPayouts(seller, RECENT_COUNT, undefined, signal), [seller]);
  useEffect(reload, [revision]);
  return (
    <section class="panel stack books" data-testid="batches">
      <h2>{t('batch.title')}</h2>
      {hasFailed && <WarningBanner text={t('ui.loadFailed')} />}
      {recent?.items.length === 0 && <p class="muted">{t('batch.empty')}</p>}
      <BatchList batches={recent?.items} />
      {recent?.next && (
        <Disclosure title={t('batch.earlier')} testId="earlier-batches">
          <EarlierBatches key={recent.next} seller={seller} start={recent.next} />
        </Disclosure>
      )}
    </section>
  );
}

function EarlierBatches({ seller, start }: { seller: string | undefined; start: string }): VNode {
  const list = usePaged((cursor, signal) => listPayouts(seller, PAGE_SIZE, cursor ?? start, signal));
  return (
    <>
      <BatchList batches={list.items} />
      <PageEnd list={list} />
    </>
  );
}

function BatchList({ batches }: { batches: BalancePayout[] | undefined }): VNode | null {
  if (!batches?.length) return null;
  return (
    <ol class="order-events">
      {batches.map(({ id, status, amount, reversed, currency, created_ms: createdMs, reference, failure }) => (
        <li key={id} data-batch={status} data-minor={amount} data-reversed={reversed}>
          <p class="event-head">
            <strong>
              {when(createdMs)} <span class={`badge ${TONES[status] ?? ''}`}>{nameOf('batch.status', status)}</span>
            </strong>
            <span class="money">{money(amount, currency)}</span>
          </p>
          {reversed > 0 && <p class="small">{t('batch.reversed', { amount: money(reversed, currency) })}</p>}
          {status === 'failed' && <p class="small">{t('batch.failed')}</p>}
          {failure && (
            <p class="hint" lang="en">
              {failure}
            </p>
          )}
          {reference && <code class="hint">{reference}</code>}
        </li>
      ))}
    </ol>
  );
}
