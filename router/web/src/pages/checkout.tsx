/** The checkout page. In a running show, the room checks out in a sheet instead. */
import type { VNode } from 'preact';
import { href } from '../core/routes';
import { t } from '../i18n';
import { arriving, users } from '../net/session';
import { useTitle } from '../state/chrome';
import { navigate, query } from '../state/navigation';
import { SkeletonRows } from '../ui/kit/states';
import { CheckoutFlow } from '../ui/orders/checkout';
import { SignInFirst } from '../ui/orders/parts';

export default function Checkout({ id = '' }: { id?: string }): VNode {
  useTitle(t('checkout.title'));
  const me = users.bidder.value?.id;
  const finish = (_: unknown, paymentPage?: string | null) => {
    navigate(href({ page: 'order', id }), { replace: true });
    if (paymentPage) location.assign(paymentPage);
  };
  return (
    <div class="order-page">
      <h1 tabIndex={-1}>{t('checkout.title')}</h1>
      {me ? (
        <CheckoutFlow key={me} id={id} isEditing={new URLSearchParams(query.value).has('edit')} onDone={finish} />
      ) : arriving.value ? (
        <SkeletonRows />
      ) : (
        <SignInFirst hat="bidder" text={t('checkout.signIn')} />
      )}
    </div>
  );
}
