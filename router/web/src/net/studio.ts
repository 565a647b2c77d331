/** API calls with which a seller runs shows. */
import type { Show } from '../core/show';
import type { SaleStatus } from '../core/studio';
import { call } from './api';

export interface ShowDetails { title: string; description: string; start_at_ms?: number }

async function request<T = Show>(method: string, path: string, body?: unknown, signal?: AbortSignal): Promise<T> {
  return (await (await call(`/api/v1/${path}`, { method, body, signal, hat: 'seller' })).json()) as T;
}

export const createShow = (details: ShowDetails): Promise<Show> => request('POST', 'shows', details);
export const editShow = (id: string, details: ShowDetails): Promise<Show> => request('PUT', `shows/${id}`, details);
export const endShow = (id: string): Promise<Show> => request('POST', `shows/${id}/end`);
export const listOwnShows = async (signal: AbortSignal): Promise<Show[]> => (await request<{ items: Show[] }>('GET', 'shows', undefined, signal)).items;
export const showOfLot = (lot: string, signal: AbortSignal): Promise<Show> => request('GET', `auctions/${lot}/show`, undefined, signal);

/** Naming the previous lot makes a repeated request harmless. */
export const startNextLot = ({ id, last }: Show): Promise<Show> => request('POST', `shows/${id}/next`, { after: last ?? null });
export const addLot = (id: string, auction: string): Promise<Show> => request('POST', `shows/${id}/lots`, { auction });
export const removeLot = (id: string, lot: string): Promise<Show> => request('DELETE', `shows/${id}/lots/${lot}`);
/** Moves these lots to the front of the queue, in this order. */
export const reorderLots = (id: string, order: string[]): Promise<Show> => request('PUT', `shows/${id}/lots`, { order });
export const changeLot = (id: string, lot: string, action: 'skip' | 'requeue' | 'relist'): Promise<Show> => request('POST', `shows/${id}/lots/${lot}/${action}`);

export interface Sale { auction: string; status: SaleStatus }
export const listRecentSales = async (signal: AbortSignal): Promise<Sale[]> => (await request<{ items: Sale[] }>('GET', 'me/sales?limit=50', undefined, signal)).items;
