/** The orders of the lots that the user has won in the open room. A charge's result is not pushed, so they are polled until paid. */
import { signal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import type { OrderPage } from '../core/order';
import { nextPollMs, paymentProgress } from '../core/payments';
import { refetcher, type Refetcher } from '../core/refetch';
import { isRehearsal, type Lot } from '../core/show';
import { isFinalRefusal, problemOf } from '../net/api';
import { getOrderPage } from '../net/orders';
import { hasAccount } from '../net/session';
import { useOnReturn } from './returning';

/** By auction. `null`: the order could not be read. */
export const winOrders = signal<Readonly<Record<string, OrderPage | null>>>({});

/** The lots that were won under the user's id, but whose orders belong to an account that they have deleted. */
export const erasedWins = signal<readonly string[]>([]);

/** The open room's orders, by auction. */
let inRoom = new Map<string, Refetcher>();

export function publishWinOrder(order: OrderPage): void {
  winOrders.value = { ...winOrders.peek(), [order.auction]: order };
}

/** Oldest win first. */
export const ordersByAge = (): (OrderPage | null)[] =>
  Object.values(winOrders.value).toSorted((a, b) => (a?.created_ms ?? 0) - (b?.created_ms ?? 0));

export const refreshWinOrders = (): void => inRoom.forEach((fetcher) => fetcher.run());

function follow(auction: string): Refetcher {
  const startedMs = Date.now();
  let timer = 0;
  let isSettled = false;
  const publish = (order: OrderPage | null) => (winOrders.value = { ...winOrders.peek(), [auction]: order });
  const fetcher = refetcher(async (stopped) => {
    window.clearTimeout(timer);
    try {
      const order = await getOrderPage(auction, 'bidder', { signal: stopped });
      if (stopped.aborted) return;
      publish(order);
      const delayMs = nextPollMs(paymentProgress(order), Date.now() - startedMs);
      isSettled = delayMs === undefined;
      if (!isSettled) timer = window.setTimeout(fetcher.run, delayMs);
    } catch (caught) {
      if (stopped.aborted) return;
      if (problemOf(caught).code === 'not_sold' && hasAccount.peek()) {
        isSettled = true;
        erasedWins.value = [...erasedWins.peek(), auction];
        return;
      }
      publish(winOrders.peek()[auction] ?? null);
      if (!isFinalRefusal(caught)) throw caught;
    }
  });
  fetcher.run();
  return { run: () => void (isSettled || fetcher.run()), stop: fetcher.stop };
}

/** Keeps `winOrders` current for these wins of the user `me`. */
export function useWinOrders(wins: readonly Lot[], me: string | undefined, currentLot?: string | null): void {
  const followed = useRef(new Map<string, Refetcher>()).current;
  inRoom = followed;
  useEffect(
    () => () => {
      followed.forEach((fetcher) => fetcher.stop());
      followed.clear();
      winOrders.value = {};
      erasedWins.value = [];
    },
    [me],
  );
  // A paid order is no longer polled, but once it has shipped, the next lot costs the full shipping fee again.
  useEffect(() => {
    const newest = ordersByAge().findLast((order) => order?.state === 'paid');
    if (!currentLot || !newest) return;
    followed.get(newest.auction)?.stop();
    followed.set(newest.auction, follow(newest.auction));
  }, [currentLot]);
  useEffect(() => {
    for (const { auction } of wins)
      if (!followed.has(auction) && !isRehearsal(auction)) followed.set(auction, follow(auction));
  }, [me, wins.length]);
  // The user may have paid in another tab.
  useOnReturn(refreshWinOrders);
}
