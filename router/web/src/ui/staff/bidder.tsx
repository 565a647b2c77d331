/** A bidder's paid orders and strikes, and a guest's ban. For moderators and operators. */
import type { VNode } from 'preact';
import type { BidderRecord } from '../../core/bidders';
import { href } from '../../core/routes';
import { t, when } from '../../i18n';
import { banGuest, clearStrikes, getBidderRecord, unbanGuest } from '../../net/bidders';
import { useSingleAction } from '../../state/action';
import { explainOutdated } from '../../state/outdated';
import { usePolling } from '../../state/polling';
import { confirmAction } from '../kit/dialog';
import { GuardedButton } from '../kit/guarded';
import { partyName } from '../kit/names';
import { ErrorLine, SkeletonRows, WarningBanner } from '../kit/states';
import { BanForm } from './ban';
import { RemoveMessages } from './messages';

const POLL_MS = 60_000;

const factsOf = ({ strikes }: BidderRecord) => ({ [t('bidder.clear')]: String(strikes.length) });

export function BidderPanel({ id }: { id: string }): VNode {
  const {
    data: record,
    setData: setRecord,
    hasFailed,
  } = usePolling(POLL_MS, (signal) => getBidderRecord(id, signal), [id]);
  const { problem, run } = useSingleAction();
  if (!record) return hasFailed ? <WarningBanner text={t('reason.unavailable')} /> : <SkeletonRows count={1} />;
  const change = (request: () => Promise<BidderRecord>) => run(async () => setRecord(await request()));
  const { strikes, banned, shared_card: card, suspended_until_ms: untilMs } = record;
  const refresh = async (): Promise<BidderRecord> => {
    const current = await getBidderRecord(id);
    setRecord(current);
    return current;
  };
  const clear = (): void =>
    confirmAction(
      { title: t('bidder.clear'), text: t('staff.clearStrikesText', { n: strikes.length }), yes: t('bidder.clear') },
      () => change(() => clearStrikes(id, record.etag).catch(explainOutdated(record, refresh, factsOf))),
    );
  return (
    <div class="stack" data-testid="bidder-record" data-strikes={strikes.length} data-banned={banned}>
      <p>{t('bidder.summary', { paid: record.paid_orders, strikes: strikes.length })}</p>
      {untilMs != null && <WarningBanner text={t('bidder.suspended', { when: when(untilMs) })} />}
      {record.failed_charges?.map((lot) => (
        <a key={lot} class="link" href={href({ page: 'order', id: lot })}>
          {t('bidder.failedCharge', { lot })}
        </a>
      ))}
      {card && <p>{t('bidder.sharedCard', { accounts: card.accounts?.join(', ') ?? '', strikes: card.strikes })}</p>}
      {card?.blocked && <WarningBanner text={t('bidder.blockedCard')} />}
      {strikes.map(({ auction, chargeback, at_ms: atMs, expires_ms: expiresMs }) => (
        <a key={auction} class="link" href={href({ page: 'room', id: auction })}>
          {t(chargeback ? 'bidder.chargeback' : 'bidder.strike', { when: when(atMs), expires: when(expiresMs) })}
        </a>
      ))}
      {strikes.length > 0 && (
        <p>
          <GuardedButton meaning={id} class="button soft" data-verb="clear-strikes" onClick={clear}>
            {t('bidder.clear')}
          </GuardedButton>
        </p>
      )}
      {banned === true && (
        <p>
          <GuardedButton
            meaning={id}
            class="button soft"
            data-verb="unban-guest"
            onClick={() => change(() => unbanGuest(id))}
          >
            {t('staff.unban')}
          </GuardedButton>
        </p>
      )}
      {banned === true && <RemoveMessages id={id} />}
      {banned === false && (
        <BanForm id={id} name={partyName(id)} field="reason" onBan={(reason) => change(() => banGuest(id, reason))} />
      )}
      <ErrorLine problem={problem} />
    </div>
  );
}
