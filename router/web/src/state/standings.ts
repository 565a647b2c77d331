/** Keeps a polled list of the user's auctions current. `ui/notices.tsx` joins the open ones on the page's socket. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Auction, ServerMessage } from '../core/types';
import { connect, type Subscriber } from '../net/socket';
import type { PolledValue } from './polling';

type Standing = Pick<Auction, 'seq' | 'price' | 'leader'>;

interface Standings {
  auctions: Auction[] | undefined;
  /** The leaders of the open auctions may have changed unseen. */
  isStale: boolean;
}

export function useStandings(list: PolledValue<{ auction: Auction }[]>): Standings {
  const [pushed, setPushed] = useState<Record<string, Standing>>({});
  /** The list as it was when the connection came back. It stays in doubt until a later poll replaces it. */
  const [doubted, setDoubted] = useState<unknown>(null);
  const [isSilent, setSilent] = useState(false);
  const latest = useRef(list);
  latest.current = list;
  useEffect(() => {
    const open = () => latest.current.data?.filter(({ auction }) => auction.phase !== 'closed') ?? [];
    const message = (frame: ServerMessage): void => {
      if (frame.t !== 'state' || !open().some(({ auction }) => auction.id === frame.a)) return;
      const { a, seq, price, leader = null } = frame;
      setPushed((known) => ({ ...known, [a]: { seq, price, leader } }));
      if (frame.events?.some(({ ty }) => ty === 'open' || ty === 'close')) latest.current.reload();
    };
    const hasStake = () => open().some(({ auction }) => auction.phase === 'live' && auction.bids > 0);
    const subscriber: Subscriber = { opened() {}, closed() {}, message, hasStake };
    const connection = connect('bidder', subscriber);
    let wasSilent = false;
    const stop = connection.isSilent.subscribe((silent) => {
      setSilent(silent);
      if (wasSilent && !silent) {
        setDoubted(latest.current.data);
        latest.current.reload();
      }
      wasSilent = silent;
    });
    return () => {
      stop();
      connection.release(subscriber);
    };
  }, []);
  const auctions = list.data?.map(({ auction }) => {
    const newer = pushed[auction.id];
    return newer && newer.seq > auction.seq ? { ...auction, ...newer } : auction;
  });
  return { auctions, isStale: isSilent || list.hasFailed || list.data === doubted };
}
