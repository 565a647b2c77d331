/** Loads the consent dialog only for a user who may still have to accept a document. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { withStrings } from '../../i18n';
import type { Hat as SessionRole } from '../../net/client';
import { watchGuestSummary } from '../../net/guestsummary';
import { hasAccount, users } from '../../net/session';
import { site } from '../../state/branding';
import { type Summary, summary } from '../../state/mine';
import { lazy } from '../kit/lazy';

const PendingConsent = lazy(async () => (await withStrings(import('./consent'), 'onboarding')).PendingConsent);

/** A guest's buyer and seller identities are separate users, so each has a record of its own. */
export function ConsentGate(): VNode | null {
  const possible: SessionRole[] = hasAccount.value ? ['bidder'] : ['bidder', 'seller'];
  const roles = possible.filter((role) => users[role].value);
  const key = [...roles.map((role) => users[role].value?.id), ...site.value.documents.map(({ version }) => version)];
  return roles.length > 0 ? <ConsentCheck key={key.join()} roles={roles} /> : null;
}

/** Makes no request if the summaries show that every document is accepted. */
function ConsentCheck({ roles }: { roles: SessionRole[] }): VNode | null {
  const [guests, setGuests] = useState<{ [R in SessionRole]?: Summary | null }>({});
  const summaries = hasAccount.value ? [summary.value] : roles.map((role) => guests[role]);
  const isLoading = summaries.includes(undefined);
  useEffect(() => {
    if (hasAccount.peek() || !isLoading) return undefined;
    const stops = roles.map((role) =>
      watchGuestSummary(role, (known) => setGuests((all) => ({ ...all, [role]: known }))),
    );
    return () => stops.forEach((stop) => stop());
  }, [isLoading]);
  const { documents } = site.value;
  const isAccepted = summaries.every(
    (known) => known && documents.every((one) => known.consented[one.document] === one.version),
  );
  return isLoading || isAccepted ? null : <PendingConsent roles={roles} />;
}
