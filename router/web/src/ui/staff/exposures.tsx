/** The money that waits for a person, and what sellers and buyers could cost the operator: for all users, or for one. */
import type { VNode } from 'preact';
import { money, t, when } from '../../i18n';
import { listNames } from '../../net/api';
import { type Exposure, getUserExposures, listExposures } from '../../net/exposures';
import { findNames } from '../../state/names';
import { usePaged } from '../../state/paged';
import { usePaymentSetup } from '../../state/payments';
import { usePolling } from '../../state/polling';
import { Shield } from '../icons';
import { EmptyState, PageEnd } from '../kit/states';
import { LimitButton } from './limit';
import { useCurrentQueue } from './queues';
import { UserLink } from './userlink';

const POLL_MS = 15_000;
const OPTIONAL_FIGURES = ['held_charges', 'held_payouts', 'settled_volume'] as const;

const keyOf = ({ user, role, currency }: Exposure): string => `${user} ${role} ${currency}`;

export function Exposures(): VNode {
  const hasLimits = usePaymentSetup()?.takes_cards;
  const list = usePaged(async (cursor, signal) => {
    const page = await listExposures(cursor, signal);
    void findNames(
      page.items.map(({ user }) => user),
      listNames,
    );
    return page;
  });
  useCurrentQueue('exposures', list);
  // An exposure whose rank changes can be on two pages. It keeps its first place, and shows its latest figures.
  const rows = new Map(list.items?.map((exposure) => [keyOf(exposure), exposure]));
  return (
    <section class="stack" data-testid="exposures">
      <p class="muted small">{t('exposure.intro')}</p>
      {[...rows].map(([key, exposure]) => (
        <article key={key} class="panel stack">
          <h3 class="case-title">
            <UserLink id={exposure.user} />
          </h3>
          <Waits exposure={exposure} />
          {(hasLimits || exposure.needs_review) && (
            <Figures exposure={exposure} onChange={(next) => list.update((items) => [...items, next])} />
          )}
        </article>
      ))}
      <PageEnd list={list} empty={<EmptyState icon={<Shield />} title={t('exposure.none')} />} />
    </section>
  );
}

export function UserExposures({ id }: { id: string }): VNode | null {
  const takesCards = usePaymentSetup()?.takes_cards;
  const {
    data: exposures,
    hasFailed,
    reload,
  } = usePolling(POLL_MS, takesCards ? (signal) => getUserExposures(id, signal) : undefined, [id, takesCards]);
  if (!takesCards) return null;
  return (
    <div class="stack" data-testid="user-exposures">
      <div class="panel-head">
        <h3>{t('exposure.title')}</h3>
        {exposures && <LimitButton user={id} listed={exposures} onChange={reload} />}
      </div>
      {hasFailed && <p class="hint">{t('exposure.unavailable')}</p>}
      {exposures?.length === 0 && <p class="hint">{t('exposure.none')}</p>}
      {exposures?.map((exposure) => (
        <Figures key={keyOf(exposure)} exposure={exposure} onChange={reload} />
      ))}
    </div>
  );
}

function Waits({ exposure: { user, role, currency, waits = [] } }: { exposure: Exposure }): VNode {
  return (
    <>
      {waits.map(({ step, amount, since_ms: sinceMs }) => (
        <p key={step} data-wait={step}>
          <strong class="money">{money(amount, currency)}</strong>{' '}
          <a class="link" href={`/staff?tab=${role === 'seller' ? 'books' : 'orders'}&${role}=${user}`}>
            {t(`waiting.${step}`)}
          </a>{' '}
          <span class="hint">{t('waiting.since', { when: when(sinceMs) })}</span>
        </p>
      ))}
    </>
  );
}

function Figures({ exposure, onChange }: { exposure: Exposure; onChange: (exposure: Exposure) => void }): VNode {
  const { user, role, currency, amount, limit, needs_review: needsReview, next_settlement_ms: settlementMs } = exposure;
  const names = [
    ...(exposure.charge_limit === limit ? [] : (['charge_limit'] as const)),
    ...OPTIONAL_FIGURES.filter((name) => exposure[name] > 0),
  ];
  return (
    <div class="exposure" data-exposure={role} data-user={user} data-limit={limit} data-review={String(needsReview)}>
      <p class="lever-row">
        <span class="badge">{`${t(`order.party.${role}`)} · ${currency}`}</span>
        {exposure.is_staff_limit && <span class="badge accent">{t('exposure.staffLimit')}</span>}
        {needsReview && <span class="badge bad">{t('exposure.needsReview')}</span>}
      </p>
      <strong>{t('exposure.used', { amount: money(amount, currency), limit: money(limit, currency) })}</strong>
      <div class="exposure-bar" aria-hidden="true">
        <div style={{ width: `${Math.min(100, (100 * amount) / Math.max(limit, 1))}%` }} />
      </div>
      {names.map((name) => (
        <p key={name} class="small">
          {t(`exposure.${name}`, { amount: money(exposure[name], currency) })}
        </p>
      ))}
      {settlementMs != null && <p class="hint">{t('exposure.settles', { when: when(settlementMs) })}</p>}
      <div class="panel-head">
        <a class="link" href={`/staff?tab=orders&${role}=${user}`}>
          {t(role === 'seller' ? 'dashboard.sales' : 'nav.purchases')}
        </a>
        <LimitButton user={user} current={exposure} onChange={onChange} />
      </div>
    </div>
  );
}
