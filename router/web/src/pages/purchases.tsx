/** The shopper's activity: orders, and for members also their bids and watchlist. */
import type { VNode } from 'preact';
import { t } from '../i18n';
import { arriving, hasAccount, users } from '../net/session';
import { useTitle } from '../state/chrome';
import { UnreadSummary } from '../ui/inbox/summary';
import { currentTab, Tabs } from '../ui/kit/tabs';
import { MyAuctions } from '../ui/mine';
import { UnreadOrders } from '../ui/orders/aftersale/unread';
import { OrderList } from '../ui/orders/list';
import { GuestWarning, SignInFirst } from '../ui/orders/parts';
import { PreBidList } from '../ui/orders/prebids';

const TABS = ['orders', 'bids', 'watching', 'history'] as const;

export default function Purchases(): VNode {
  useTitle(t('nav.purchases'));
  const me = users.bidder.value?.id;
  const tab = hasAccount.value ? currentTab(TABS) : 'orders';
  return (
    <div class="list-page">
      <h1 tabIndex={-1}>{t('nav.purchases')}</h1>
      <GuestWarning />
      <UnreadSummary area="purchases" />
      {me && <UnreadOrders key={`unread ${me}`} side="buyer" />}
      {hasAccount.value && (
        <Tabs tabs={TABS} current={tab} label={t('nav.purchases')} name={(one) => t(`purchases.tab.${one}`)} />
      )}
      {me && !hasAccount.value && <PreBidList key={`pre-bids ${me}`} />}
      {me &&
        (tab === 'orders' ? (
          <OrderList key={me} side="purchases" />
        ) : (
          <MyAuctions key={`${me} ${tab}`} which={tab} me={me} />
        ))}
      {!me && !arriving.value && <SignInFirst hat="bidder" text={t('purchases.signIn')} />}
    </div>
  );
}
