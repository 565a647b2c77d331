/** Sellers' identities for operators: those that await verification, or one user's. */
import type { VNode } from 'preact';
import { ALL_FIELDS, valuesOf } from '../../core/identity';
import { t, when } from '../../i18n';
import {
  decideIdentity,
  getSellerIdentity,
  type IdentityRevision,
  type IdentityState,
  listIdentities,
} from '../../net/identity';
import { explainOutdated, type Facts } from '../../state/outdated';
import { usePaged } from '../../state/paged';
import { Person } from '../icons';
import { EmptyState, PageEnd } from '../kit/states';
import { toast } from '../kit/toast';
import { Decision } from '../staff/decision';
import { useCurrentQueue } from '../staff/queues';
import { IdentityFacts } from './details';

const TONES = { pending: 'warn', verified: 'good', rejected: 'bad' };
const APPROVALS = { pending: undefined, verified: true, rejected: false };

export function IdentityQueue(): VNode {
  const list = usePaged(listIdentities);
  useCurrentQueue('identities', list, ({ user }) => user);
  const replace = (next: IdentityState): void =>
    list.update((items) =>
      items.map((one) => (one.user === next.user ? next : one)).filter((one) => one.latest?.review === 'pending'),
    );
  return (
    <>
      {list.items?.map((state, index) => (
        <article key={state.user} class="panel stack" data-identity={state.user}>
          <SellerRecord state={state} index={index} onChange={replace} />
        </article>
      ))}
      <PageEnd list={list} empty={<EmptyState icon={<Person />} title={t('identity.queue.none')} />} />
    </>
  );
}

interface RecordProps {
  state: IdentityState;
  index: number;
  onChange: (state: IdentityState) => void;
}

function SellerRecord(props: RecordProps): VNode {
  const { user, latest, in_force: inForce, retained, retained_until_ms: untilMs } = props.state;
  return (
    <>
      <h3 class="case-title">
        <a href={`/staff?tab=users&q=${user}`}>{(latest ?? retained)?.identity.details.legal_name ?? user}</a>
      </h3>
      {latest ? (
        <Revision {...props} revision={latest} />
      ) : (
        !retained && <p class="muted">{t('identity.queue.missing')}</p>
      )}
      {inForce && (
        <details class="disclosure">
          <summary>{t('identity.queue.inForce')}</summary>
          <Revision {...props} revision={inForce} />
        </details>
      )}
      {untilMs && <p class="banner">{t('identity.queue.retained', { when: when(untilMs) })}</p>}
      {retained && <IdentityFacts values={valuesOf(retained.identity)} />}
    </>
  );
}

function factsOf({ latest }: IdentityState): Facts {
  const values = latest ? valuesOf(latest.identity) : {};
  return {
    [t('staff.column.status')]: latest && t(`identity.review.${latest.review}`),
    [t('identity.kind')]: latest && t(`identity.kind.${latest.identity.kind}`),
    ...Object.fromEntries(ALL_FIELDS.map((field) => [t(`identity.field.${field}`), values[field]])),
  };
}

function Revision({ state, index, onChange, revision: shown }: RecordProps & { revision: IdentityRevision }): VNode {
  const { revision, review, identity } = shown;
  const refresh = async (): Promise<IdentityState> => {
    const current = await getSellerIdentity(state.user);
    onChange(current);
    return current;
  };
  const decide = async (verified: boolean, note: string): Promise<void> => {
    const request = decideIdentity(state.user, { revision, verified, note }, state.etag);
    onChange(await request.catch(explainOutdated(state, refresh, factsOf)));
    toast(t('ui.saved'));
  };
  return (
    <div class="stack">
      <p class="identity-badges">
        <span class="badge">{t(`identity.kind.${identity.kind}`)}</span>
        <span class={`badge ${TONES[review]}`}>{t(`identity.review.${review}`)}</span>
        <span class="hint">{when(shown.changed_ms)}</span>
      </p>
      <IdentityFacts values={valuesOf(identity)} />
      <Decision
        index={index}
        isApproved={APPROVALS[review]}
        approveLabel={t('identity.queue.verify')}
        onDecide={decide}
      />
    </div>
  );
}

/** Each read is audited, so it is mounted only on request. */
export function UserIdentity({ id }: { id: string }): VNode {
  const list = usePaged(async () => ({ items: [await getSellerIdentity(id)] }));
  const state = list.items?.[0];
  if (!state) return <PageEnd list={list} />;
  return <SellerRecord state={state} index={0} onChange={(next) => list.update(() => [next])} />;
}
