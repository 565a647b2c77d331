/** The staff's Sales tab: the dashboard, above a searchable table of all orders with its export. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { isGuest, isMember } from '../../core/names';
import { type OrderDetails, orderHref, orderKey } from '../../core/order';
import { href } from '../../core/routes';
import {
  filterOfUrl,
  filterQuery,
  isTrackingNumber,
  ORDER_STATES,
  type OrderFilter,
  searchParams,
} from '../../core/salesreport';
import { money, t, when } from '../../i18n';
import { listNames } from '../../net/api';
import { listAllOrders } from '../../net/orders';
import { exportOrders } from '../../net/salesreport';
import { isOperator } from '../../net/session';
import { findNames } from '../../state/names';
import { usePaged } from '../../state/paged';
import { Box, Close } from '../icons';
import { SheetDownloads } from '../kit/downloads';
import { submitted } from '../kit/forms';
import { partyName } from '../kit/names';
import { EmptyState, PageEnd } from '../kit/states';
import { ReturnBadge, StatusBadge } from '../orders/parts';
import { SalesDashboard } from './dashboard';
import { UserLink } from './userlink';
import '../../styles/dashboard.css';

const NO_FILTER = filterOfUrl('');
const PARTIES = ['seller', 'buyer'] as const;

interface FilterProps {
  filter: OrderFilter;
  onChange: (change: Partial<OrderFilter>) => void;
}

function SearchForm({ filter, onChange }: FilterProps): VNode {
  const search = (event: Event): void => {
    const field = submitted(event);
    onChange({ q: field('q'), state: field('state'), from: field('from'), to: field('to') });
  };
  const form = useRef<HTMLFormElement>(null);
  const [text, setText] = useState(filter.q);
  useEffect(() => setText(filter.q), [filter]);
  const submit = (): void => form.current?.requestSubmit();
  return (
    <form ref={form} class="order-search" role="search" aria-label={t('dashboard.search')} onSubmit={search}>
      <div class="row">
        <input
          name="q"
          type="search"
          autocomplete="off"
          maxLength={100}
          aria-label={t('dashboard.search')}
          placeholder={t('dashboard.searchHint')}
          value={text}
          onInput={(e) => setText(e.currentTarget.value)}
        />
        <button type="submit" class="button ink">
          {t('search.label')}
        </button>
      </div>
      <label class="field">
        {t('staff.column.status')}
        <select name="state" value={filter.state} onChange={submit}>
          <option value="">{t('dashboard.anyState')}</option>
          {ORDER_STATES.map((state) => (
            <option key={state} value={state}>
              {t(`order.status.${state}`)}
            </option>
          ))}
        </select>
      </label>
      {(['from', 'to'] as const).map((end) => (
        <label key={end} class="field">
          {t(`dashboard.${end}`)}
          <input
            name={end}
            type="date"
            max="9999-12-31"
            value={filter[end]}
            onChange={(e) => onChange({ q: text.trim(), [end]: e.currentTarget.value })}
          />
        </label>
      ))}
    </form>
  );
}

/** The conditions that the form has no field for, and the way back to all orders. */
function ActiveFilters({ filter, onChange }: FilterProps): VNode | null {
  const ids = PARTIES.map((party) => filter[party]).filter((id) => isMember(id) || isGuest(id));
  useEffect(() => void findNames(ids, listNames), [ids.join()]);
  if (!filterQuery(filter)) return null;
  return (
    <div class="lever-row">
      {PARTIES.filter((party) => filter[party]).map((party) => (
        <button key={party} type="button" class="chip order-party" onClick={() => onChange({ [party]: '' })}>
          <span class="truncate">{t(`dashboard.only.${party}`, { name: partyName(filter[party]) })}</span>
          <Close />
          <span class="quiet">{t('dashboard.remove')}</span>
        </button>
      ))}
      <button type="button" class="link" onClick={() => onChange(NO_FILTER)}>
        {t('dashboard.clear')}
      </button>
    </div>
  );
}

function OrderRow({ order }: { order: OrderDetails }): VNode {
  return (
    <tr data-sold={order.auction} data-state={order.state}>
      <td class="staff-wide">
        <a class="clamp" href={href({ page: 'room', id: order.auction })}>
          {order.title}
        </a>
        <span class="hint digits">
          {order.number} · {when(order.created_ms)}
        </span>
      </td>
      <td>
        <UserLink {...order.seller} />
      </td>
      <td>
        <UserLink {...order.buyer} />
      </td>
      <td class="money">{money(order.total, order.currency)}</td>
      <td>
        <StatusBadge status={order.state} /> {order.withdrawal && <ReturnBadge stage={order.withdrawal.stage} />}
      </td>
      {isOperator.value && (
        <td>
          <a class="button soft small" data-verb="manage" href={orderHref(order)}>
            {t('staff.manage')}
          </a>
        </td>
      )}
    </tr>
  );
}

type SearchIndex = 'exact' | 'by_title';

function indexFor({ q, seller, buyer }: OrderFilter): SearchIndex | undefined {
  if (isTrackingNumber(q)) return 'exact';
  return q && !seller && !buyer ? 'by_title' : undefined;
}

/** The scan for partial matches reads every order, so it runs only on request, or if the text is in no title. */
function Results({ filter }: { filter: OrderFilter }): VNode {
  const [index, setIndex] = useState(indexFor(filter));
  const scan = (): void => setIndex(undefined);
  return (
    <>
      <OrderTable key={index ?? 'scan'} filter={filter} index={index} onNoTitle={scan} />
      {index && (
        <button type="button" class="link" onClick={scan}>
          {t(index === 'exact' ? 'staff.partialMatches' : 'staff.beyondTitles')}
        </button>
      )}
    </>
  );
}

interface OrderTableProps {
  filter: OrderFilter;
  index: SearchIndex | undefined;
  onNoTitle: () => void;
}

function OrderTable({ filter, index, onNoTitle }: OrderTableProps): VNode {
  const search = searchParams(filter);
  if (index) search[index] = true;
  const list = usePaged((cursor, signal) => listAllOrders(cursor, search, signal));
  const hasNoTitle = index === 'by_title' && !list.isLoading && !list.items?.length;
  useEffect(() => {
    if (hasNoTitle) onNoTitle();
  }, [hasNoTitle]);
  const columns = (['order', 'seller', 'buyer', 'total', 'status', 'actions'] as const).filter(
    (name) => name !== 'actions' || isOperator.value,
  );
  const none = list.next === undefined ? 'dashboard.noMatches' : 'dashboard.noRecentMatches';
  return (
    <div>
      <div role="status">
        {list.items?.length === 0 && !hasNoTitle && (
          <EmptyState icon={<Box />} title={t(filterQuery(filter) ? none : 'purchases.empty')} />
        )}
      </div>
      {Boolean(list.items?.length) && (
        <div class="table-scroll">
          <table class="table staff-table">
            <thead>
              <tr>
                {columns.map((name) => (
                  <th key={name} scope="col">
                    {t(`staff.column.${name}`)}
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>
              {list.items?.map((order) => (
                <OrderRow key={orderKey(order)} order={order} />
              ))}
            </tbody>
          </table>
        </div>
      )}
      <PageEnd list={list} />
    </div>
  );
}

export function SalesTab(): VNode {
  const [filter, setFilter] = useState(() => filterOfUrl(location.search));
  const heading = useRef<HTMLHeadingElement>(null);
  const change = (fields: Partial<OrderFilter>): void => {
    const next = { ...filter, ...fields };
    setFilter(next);
    // Back from an order returns to this search. `navigate` would scroll to the top.
    history.replaceState(history.state, '', ['?tab=orders', filterQuery(next)].filter(Boolean).join('&'));
  };
  const showSeller = (seller: string): void => {
    change({ ...NO_FILTER, seller });
    heading.current?.focus();
  };
  return (
    <>
      <SalesDashboard onSeller={showSeller} />
      <section class="stack" data-testid="sales">
        <div class="panel-head">
          <h2 ref={heading} tabIndex={-1}>
            {t('dashboard.orders')}
          </h2>
          <SheetDownloads fileName="orders" exportSheet={(format) => exportOrders(format, searchParams(filter))} />
        </div>
        <SearchForm filter={filter} onChange={change} />
        <ActiveFilters filter={filter} onChange={change} />
        <Results key={filterQuery(filter)} filter={filter} />
      </section>
    </>
  );
}
