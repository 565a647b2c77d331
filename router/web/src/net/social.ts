/** API calls for seller profiles, follows, reports and the staff's user search. */
import type { Page } from '../state/paged';
import { call } from './api';

export type ReportTarget = { kind: 'user' | 'auction' | 'show'; id: string };
export const REPORT_REASONS = ['counterfeit', 'prohibited', 'fraud', 'harassment', 'spam', 'other'] as const;
export type ReportReason = (typeof REPORT_REASONS)[number];

export interface SiteLinks { terms_url?: string | null; privacy_url?: string | null; contact_url?: string | null }
export interface Seller { id: string; name: string; handle?: string | null; bio: string; since_ms?: number | null; followers: number; following: boolean }
export interface LiveNotification { show: string; seller: string; seller_name: string; title: string; at_ms: number }
export interface UserMatch { id: string; name: string; email?: string | null; handle?: string | null }
export interface ReportCase {
  id: string; kind: ReportTarget['kind']; subject: string; title: string; owner?: string | null; count: number; last_ms: number;
  reports: { by: string; name: string; reason: ReportReason; note: string; at_ms: number }[];
  resolution?: { outcome: 'actioned' | 'dismissed'; by: string; note: string; at_ms: number } | null;
}
export interface SellerShow { id: string; title: string; seller: string; seller_name?: string | null; cover?: string | null; phase: 'upcoming' | 'live' | 'ended'; start_at_ms?: number | null; lots: unknown[] }

const json = async <T>(path: string, options: Parameters<typeof call>[1] = {}): Promise<T> => (await (await call(path, options)).json()) as T;
const after = (cursor: string | undefined): string => (cursor ? `&cursor=${encodeURIComponent(cursor)}` : '');

export const getSiteLinks = (): Promise<SiteLinks> => json('/api/v1/site');
export const getSeller = (id: string, signal?: AbortSignal): Promise<Seller> => json(`/api/v1/sellers/${id}`, { hat: 'bidder', signal });
export const listSellerShows = async (id: string, signal: AbortSignal): Promise<SellerShow[]> => (await json<Page<SellerShow>>(`/api/v1/shows?seller=${id}`, { signal })).items;
export const saveBio = (bio: string): Promise<unknown> => call('/api/v1/me/profile', { method: 'PUT', body: { bio }, hat: 'bidder' });
export const setFollowing = (id: string, following: boolean): Promise<unknown> => call(`/api/v1/me/following/${id}`, { method: following ? 'PUT' : 'DELETE', hat: 'bidder' });
export const listFollowing = (): Promise<Page<{ id: string; name: string }>> => json('/api/v1/me/following', { hat: 'bidder' });
export const listNotifications = async (signal: AbortSignal): Promise<LiveNotification[]> => (await json<Page<LiveNotification>>('/api/v1/me/notifications', { hat: 'bidder', signal })).items;
export const sendReport = (target: ReportTarget, reason: ReportReason, note: string): Promise<unknown> => call('/api/v1/reports', { method: 'POST', body: { ...target, reason, note }, hat: 'bidder' });
export const listReports = (status: 'open' | 'closed', cursor?: string): Promise<Page<ReportCase>> => json(`/api/v1/admin/reports?status=${status}${after(cursor)}`, { hat: 'bidder' });
export const resolveReport = (id: string, outcome: 'actioned' | 'dismissed', note: string): Promise<unknown> => call(`/api/v1/admin/reports/${encodeURIComponent(id)}/resolve`, { method: 'POST', body: { outcome, note }, hat: 'bidder' });
export const searchUsers = async (text: string): Promise<UserMatch[]> => (await json<Page<UserMatch>>(`/api/v1/admin/users?q=${encodeURIComponent(text)}`, { hat: 'bidder' })).items;
