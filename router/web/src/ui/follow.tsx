/** The button that follows or unfollows a seller. */
import type { VNode } from 'preact';
import { isMember } from '../core/names';
import { t } from '../i18n';
import { users } from '../net/session';
import { getSeller, setFollowing } from '../net/social';
import { summary } from '../state/mine';
import { useSubscription } from './subscription';

interface FollowProps {
  seller: string;
  small?: boolean;
  /** The state, if the caller has it. Otherwise it comes from the user's summary. */
  known?: boolean;
  onChange?: () => void;
}

/** Renders nothing for the user's own profile or for a guest seller, who cannot be followed. */
export function FollowButton({ seller, small = false, known, onChange }: FollowProps): VNode | null {
  const canFollow = isMember(seller) && seller !== users.bidder.value?.id;
  const { isOn, toggle } = useSubscription({
    id: seller,
    known: canFollow && (known ?? (summary.value && summary.value.following.includes(seller))),
    load: async (signal) => (await getSeller(seller, signal)).following,
    save: (follows) => setFollowing(seller, follows).then(onChange),
    signInText: 'follow.signIn',
  });
  if (!canFollow) return null;
  return (
    <button
      type="button"
      class={`button${isOn ? ' soft' : ''}${small ? ' small' : ''}`}
      data-testid="follow"
      data-following={isOn}
      onClick={toggle}
    >
      {t(isOn ? 'follow.following' : 'follow.action')}
    </button>
  );
}
