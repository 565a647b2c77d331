/** The button that follows or unfollows a seller. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { isMember } from '../core/names';
import { reason, t } from '../i18n';
import { problemOf } from '../net/api';
import { hasAccount, users } from '../net/session';
import { isFollowing, setFollowing } from '../net/social';
import { openSignIn } from '../state/chrome';
import { toast } from './kit/toast';

/** Renders nothing for the user's own profile or for a guest seller, who cannot be followed. */
export function FollowButton({ seller, small = false }: { seller: string; small?: boolean }): VNode | null {
  const [following, setShown] = useState(false);
  const me = hasAccount.value ? users.bidder.value?.id : undefined;
  const canFollow = isMember(seller) && seller !== me;
  useEffect(() => {
    if (me && canFollow) isFollowing(seller).then(setShown, () => undefined);
  }, [me, seller, canFollow]);
  if (!canFollow) return null;
  const toggle = () => {
    if (!me) return openSignIn({ accountOnly: true, text: t('follow.signIn') });
    setShown(!following);
    setFollowing(seller, !following).catch((caught: unknown) => {
      setShown(following);
      toast(reason(problemOf(caught).code, problemOf(caught)));
    });
  };
  return <button type="button" class={`button${following ? ' soft' : ''}${small ? ' small' : ''}`} data-testid="follow" onClick={toggle}>{t(following ? 'follow.following' : 'follow.action')}</button>;
}
