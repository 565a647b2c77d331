/** The details panel of a stand-alone auction. */
import type { VNode } from 'preact';
import { isRehearsal } from '../../core/show';
import type { Auction } from '../../core/types';
import type { Found } from '../../net/replay';
import type { Room } from '../../state/room';
import { WatchStar } from '../watch';
import { ItemDetails, TechnicalDetails } from './details';
import { SaleRecord } from './replay';

interface AuctionDetailsProps {
  room: Room;
  auction: Auction;
  found: Found | undefined;
}

export function AuctionDetails({ room, auction, found }: AuctionDetailsProps): VNode {
  const me = room.me.value?.id;
  return (
    <>
      <ItemDetails room={room} auction={auction} terms={room.terms.value} show={room.show.value?.id}>
        {me !== auction.seller && !isRehearsal(auction.id) && <WatchStar id={auction.id} />}
      </ItemDetails>
      {auction.outcome === 'sold' && <SaleRecord auction={auction} found={found} me={me} />}
      <TechnicalDetails channel={room} lot={room} />
    </>
  );
}
