/** The details panel of a show: its running lot and its description. */
import type { VNode } from 'preact';
import type { SaleTerms } from '../../core/order';
import type { Show } from '../../core/show';
import { t } from '../../i18n';
import { isModerator } from '../../net/session';
import type { ShowRoom } from '../../state/show';
import { Bidders } from '../admission';
import { ItemDetails, TechnicalDetails } from './details';

interface ShowDetailsProps {
  room: ShowRoom;
  show: Show;
  terms: SaleTerms | undefined;
}

export function ShowDetails({ room, show, terms }: ShowDetailsProps): VNode {
  const lot = room.lot.value;
  const auction = lot?.auction.value;
  return (
    <>
      {lot && auction && <ItemDetails key={lot.id} room={lot} auction={auction} terms={terms} show={show.id} />}
      <section class="room-section">
        <h2>{t('show.about')}</h2>
        <p>
          <strong>{show.title}</strong>
        </p>
        {show.description !== '' && <p class="room-prose">{show.description}</p>}
      </section>
      {isModerator.value && (
        <Bidders
          auction={{
            id: show.id,
            approval: false,
            currency: auction?.currency ?? '',
            phase: show.phase === 'ended' ? 'closed' : 'live',
          }}
        />
      )}
      <TechnicalDetails channel={room} lot={lot} />
    </>
  );
}
