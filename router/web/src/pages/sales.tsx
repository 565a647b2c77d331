/** The seller's parcels and orders, their export, the earnings, and the shipping and payment settings. */
import type { VNode } from 'preact';
import { t } from '../i18n';
import { exportSales, getSellerSettings } from '../net/orders';
import { arriving, users } from '../net/session';
import { listCurrencies } from '../net/studio';
import { site } from '../state/branding';
import { useTitle } from '../state/chrome';
import { usePolling } from '../state/polling';
import { Earnings } from '../ui/books/earnings';
import { UnreadSummary } from '../ui/inbox/summary';
import { OwnIdentity } from '../ui/identity/lazyown';
import { SheetDownloads } from '../ui/kit/downloads';
import { SkeletonRows, WarningBanner } from '../ui/kit/states';
import { currentTab, Tabs } from '../ui/kit/tabs';
import { UnreadOrders } from '../ui/orders/aftersale/unread';
import { OrderList } from '../ui/orders/list';
import { SignInFirst } from '../ui/orders/parts';
import { SellerSettingsForm } from '../ui/orders/settings';
import { Parcels } from '../ui/sales/parcels';

const BASIC_TABS = ['parcels', 'orders', 'earnings', 'settings'] as const;
const TABS = [...BASIC_TABS, 'identity'] as const;
const SETTINGS_POLL_MS = 15_000;
const CURRENCIES_POLL_MS = 60_000;

const tabName = (tab: (typeof TABS)[number]): string => t(tab === 'parcels' ? 'parcels.tab' : `sales.tab.${tab}`);

export default function Sales(): VNode {
  useTitle(t('nav.sales'));
  const me = users.seller.value?.id;
  const identityRules = site.value.identity?.sellers;
  const tabs = identityRules ? TABS : BASIC_TABS;
  const shown = currentTab(tabs);
  return (
    <div class="list-page sales-page">
      <div class="panel-head">
        <h1 tabIndex={-1}>{t('nav.sales')}</h1>
        {me && shown !== 'earnings' && <SheetDownloads fileName="rushroom-sales" exportSheet={exportSales} />}
      </div>
      <UnreadSummary area="sales" />
      {me && <UnreadOrders key={`unread ${me}`} side="seller" />}
      {me && <Tabs tabs={tabs} current={shown} label={t('nav.sales')} name={tabName} />}
      {me && shown === 'parcels' && <Parcels key={me} />}
      {me && shown === 'orders' && <OrderList key={me} side="sales" />}
      {me && shown === 'earnings' && <Earnings key={me} />}
      {me && shown === 'settings' && <Settings key={me} seller={me} />}
      {me && shown === 'identity' && identityRules && <OwnIdentity key={me} rules={identityRules} />}
      {!me && !arriving.value && <SignInFirst hat="seller" text={t('sales.signIn')} />}
    </div>
  );
}

function Settings({ seller }: { seller: string }): VNode {
  const { data: currencies } = usePolling(CURRENCIES_POLL_MS, (signal) => listCurrencies(seller, signal), []);
  const {
    data: settings,
    setData: setSettings,
    hasFailed: failed,
  } = usePolling(SETTINGS_POLL_MS, getSellerSettings, []);
  if (settings && currencies)
    return <SellerSettingsForm settings={settings} currencies={currencies} onSaved={setSettings} />;
  return failed ? <WarningBanner text={t('ui.loadFailed')} /> : <SkeletonRows />;
}
