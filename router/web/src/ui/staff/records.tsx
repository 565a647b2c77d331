/** The staff's tables of all orders and of the audit log, newest first. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { type AuditRead, parseAuditAction, parseAuditRead } from '../../core/audit';
import { isGuest, isMember } from '../../core/names';
import { type OrderDetails, orderHref, orderKey } from '../../core/order';
import { href } from '../../core/routes';
import { isKey, money, t, when } from '../../i18n';
import { listDeeds, listNames, listSales } from '../../net/api';
import { listAllOrders } from '../../net/orders';
import { isOperator } from '../../net/session';
import { findNames } from '../../state/names';
import { type Page, usePaged } from '../../state/paged';
import { Box, List } from '../icons';
import { partyName, userName } from '../kit/names';
import { EmptyState, PageEnd } from '../kit/states';
import { StatusBadge } from '../orders/parts';

type OrderRow = Pick<OrderDetails, 'auction' | 'offer' | 'title' | 'currency' | 'total' | 'status' | 'state' | 'seller' | 'buyer' | 'created_ms'> & { number?: string };

/** The closest status to each stage of a sale. */
const STAGE_STATUS = { open: 'awaiting_payment', held: 'paid', settled: 'delivered', free: 'canceled' } as const;

/** Full orders hold addresses, so auditors get the archive's list of sales instead. */
async function loadOrders(cursor: string | undefined): Promise<Page<OrderRow>> {
  if (isOperator.value) return listAllOrders(cursor);
  const { items, next } = await listSales(cursor);
  const ids = items.flatMap((sale) => [sale.seller, sale.to]);
  void findNames(ids, listNames);
  const rows = items.map(({ auction, offer, title, currency, amount, stage, seller, to, changed_ms }) => (
    { auction, offer, title, currency, total: amount, status: STAGE_STATUS[stage], state: STAGE_STATUS[stage], seller: { id: seller, name: '' }, buyer: { id: to, name: '' }, created_ms: changed_ms }));
  return { items: rows, next };
}

function UserLink({ id, name }: { id: string; name?: string }): VNode {
  return isMember(id) || isGuest(id) ? <a href={`/staff?tab=users&q=${id}`}>{partyName(id, name)}</a> : <span>{userName(id, name)}</span>;
}

export function Orders(): VNode {
  const list = usePaged(loadOrders);
  const columns = ['order', 'seller', 'buyer', 'total', 'status', ...(isOperator.value ? (['actions'] as const) : [])] as const;
  return (
    <section data-testid="sales">
      <h2 class="quiet">{t('staff.tab.orders')}</h2>
      {list.items?.length === 0 && <EmptyState icon={<Box />} title={t('sales.empty')} />}
      {Boolean(list.items?.length) && (
        <div class="table-scroll">
          <table class="table staff-table">
            <thead><tr>{columns.map((name) => <th key={name} scope="col">{t(`staff.column.${name}`)}</th>)}</tr></thead>
            <tbody>
              {list.items?.map((order) => (
                <tr key={orderKey(order)} data-sold={order.auction} data-status={order.status} data-state={order.state}>
                  <td class="staff-wide"><a class="clamp" href={href({ page: 'room', id: order.auction })}>{order.title}</a><span class="hint digits">{order.number && `${order.number} · `}{when(order.created_ms)}</span></td>
                  <td><UserLink {...order.seller} /></td>
                  <td><UserLink {...order.buyer} /></td>
                  <td class="money">{money(order.total, order.currency)}</td>
                  <td><StatusBadge status={order.state} /></td>
                  {isOperator.value && <td><a class="button soft small" data-verb="manage" href={orderHref(order)}>{t('staff.manage')}</a></td>}
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      <PageEnd list={list} />
    </section>
  );
}

function roleName(role: string): string {
  const key = `staff.role.${role}`;
  return isKey(key) ? t(key) : role;
}

function ReadText({ data, orders }: AuditRead): VNode {
  return (
    <>
      <strong>{t(`staff.audit.read.${data}`)}</strong>
      {orders.map(({ auction, offer }, index) => (
        <span key={index}>{index > 0 ? ', ' : ' '}<a href={`/staff?tab=auctions&q=${auction}`}>{auction}</a>{offer > 1 && ` #${offer}`}</span>
      ))}
    </>
  );
}

function AuditText({ text }: { text: string }): VNode {
  const read = parseAuditRead(text);
  if (read) return <ReadText {...read} />;
  const parsed = parseAuditAction(text);
  if (!parsed) return <span lang="en">{text}</span>;
  const { action, kind, target, roles } = parsed;
  return (
    <>
      <strong>{t(`staff.audit.${action}`)}</strong>{' '}
      {kind === 'user' ? <UserLink id={target} /> : <a href={`/staff?tab=auctions&q=${target}`}>{target}</a>}
      {roles && <span class="muted"> → {roles.map(roleName).join(', ') || t('staff.audit.noRoles')}</span>}
    </>
  );
}

const AUDIT_FILTERS = ['all', 'action', 'read'] as const;
type AuditFilter = (typeof AUDIT_FILTERS)[number];

function AuditEntries({ filter }: { filter: AuditFilter }): VNode {
  const list = usePaged(async (cursor) => {
    const page = await listDeeds(cursor, filter === 'all' ? undefined : filter);
    void findNames(page.items.flatMap((entry) => [entry.who, parseAuditAction(entry.what)?.target ?? entry.who]), listNames);
    return page;
  });
  return (
    <div>
      {list.items?.length === 0 && <EmptyState icon={<List />} title={t('staff.noAudit')} />}
      <ul>
        {list.items?.map((entry, index) => (
          <li key={index} class="staff-row">
            <div class="staff-row-text">
              <p><AuditText text={entry.what} />{entry.why && <span class="muted"> ({entry.why})</span>}</p>
              <p class="hint">{userName(entry.who)} · {when(entry.at_ms)}</p>
            </div>
          </li>
        ))}
      </ul>
      <PageEnd list={list} />
    </div>
  );
}

export function AuditLog(): VNode {
  const [filter, setFilter] = useState<AuditFilter>('all');
  return (
    <section class="stack" data-testid="deeds">
      <h2 class="quiet">{t('staff.tab.audit')}</h2>
      <div class="chips">
        {AUDIT_FILTERS.map((one) => <button key={one} type="button" class="chip" data-filter={one} aria-pressed={one === filter} onClick={() => setFilter(one)}>{t(`staff.audit.filter.${one}`)}</button>)}
      </div>
      <AuditEntries key={filter} filter={filter} />
    </section>
  );
}
