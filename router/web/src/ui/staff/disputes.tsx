/** The queue of open disputes, oldest first. An operator decides one on its order's page. */
import type { VNode } from 'preact';
import { orderHref, orderKey } from '../../core/order';
import { money, t } from '../../i18n';
import { listDisputes } from '../../net/aftersale';
import { listNames } from '../../net/api';
import { isOperator } from '../../net/session';
import { findNames } from '../../state/names';
import { usePaged } from '../../state/paged';
import { Shield } from '../icons';
import { userName } from '../kit/names';
import { EmptyState, PageEnd } from '../kit/states';
import { DisputeLine } from '../orders/aftersale/dispute';
import { useCurrentQueue } from './queues';

export function Disputes(): VNode {
  const list = usePaged(async (cursor, signal) => {
    const page = await listDisputes(cursor, signal);
    void findNames(
      page.items.map(({ seller }) => seller),
      listNames,
    );
    return page;
  });
  useCurrentQueue('disputes', list);
  return (
    <section class="stack" data-testid="disputes">
      <h2 class="quiet">{t('staff.tab.disputes')}</h2>
      {list.items?.map((dispute) => (
        <article key={orderKey(dispute.lot)} class="panel panel-head" data-dispute={dispute.lot.auction}>
          <div>
            <h3>{dispute.lot.title}</h3>
            <p class="muted small">
              <DisputeLine dispute={dispute} />
            </p>
            <p class="hint">{`${t('dispute.orderTotal', { amount: money(dispute.amount, dispute.currency) })} · ${t('order.party.seller')} ${userName(dispute.seller)}`}</p>
          </div>
          {isOperator.value && (
            <a class="button small" href={orderHref(dispute.lot)}>
              {t('dispute.openOrder')}
            </a>
          )}
        </article>
      ))}
      <PageEnd list={list} empty={<EmptyState icon={<Shield />} title={t('dispute.none')} />} />
    </section>
  );
}
