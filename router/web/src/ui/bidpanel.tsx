/** The price and the outcome in the seller's console. */
import { asLot } from '../core/show';
import type { Auction } from '../core/types';
import { money } from '../i18n';
import type { Room } from '../state/room';
import { Outcome as LotOutcome } from './room/result';

export function PriceView({ auction }: { room: Room; auction: Auction }) {
  return <p class="price money" data-testid="price" data-minor={auction.price}>{money(auction.price, auction.currency)}</p>;
}

export const Outcome = ({ auction, me }: { auction: Auction; me: string | undefined }) => <LotOutcome lot={asLot(auction)} me={me} />;
