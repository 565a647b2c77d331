/** API calls for seller profiles, follows, reports and the staff's user search. */
import type { components, paths } from '../core/openapi';
import { ask } from './api';
import type { Body } from './client';
import { type Etag, ifMatch } from './precondition';

type Schemas = components['schemas'];
export type SiteLinks = Schemas['SiteLinks'];
export type Seller = Schemas['Seller'];
export type UserMatch = Schemas['UserMatches']['items'][number];
export type ReportCase = Schemas['ReportCase'];
export type ReportReason = Schemas['ReportReason'];
export type ReportTarget = Pick<Schemas['ReportRequest'], 'kind' | 'id'>;

export const REPORT_REASONS: ReportReason[] = ['counterfeit', 'prohibited', 'fraud', 'harassment', 'spam', 'other'];

const hat = 'bidder';

export const getSiteLinks = (): Promise<SiteLinks> => ask('get', '/api/v1/site', {});
export const getSeller = (id: string, signal?: AbortSignal): Promise<Seller> =>
  ask('get', '/api/v1/sellers/{id}', { at: { id }, hat, signal });
/** Sent without a token, so that a CDN can share the response. */
export const getReputation = (id: string, signal: AbortSignal): Promise<Schemas['SellerReputation']> =>
  ask('get', '/api/v1/sellers/{id}/reputation', { at: { id }, signal, once: true });
export const listSellerShows = async (seller: string, signal: AbortSignal): Promise<Schemas['Show'][]> =>
  (await ask('get', '/api/v1/shows', { query: { seller }, signal })).items;
export const saveBio = (bio: string, etag: Etag): Promise<unknown> =>
  ask('put', '/api/v1/me/profile', { body: { bio }, hat, ...ifMatch(etag) });
export const setFollowing = (id: string, following: boolean): Promise<unknown> =>
  ask(following ? 'put' : 'delete', '/api/v1/me/following/{id}', { at: { id }, hat });
export const listFollowing = (): Promise<Schemas['FollowedSellers']> => ask('get', '/api/v1/me/following', { hat });
export const listNotifications = (signal: AbortSignal): Promise<Schemas['Notifications']> =>
  ask('get', '/api/v1/me/notifications', { hat, signal });
export const sendReport = (target: ReportTarget, reason: ReportReason, note: string): Promise<unknown> =>
  ask('post', '/api/v1/reports', { body: { ...target, reason, note }, hat });
export const listReports = (status: 'open' | 'closed', cursor?: string): Promise<Schemas['ReportCasePage']> =>
  ask('get', '/api/v1/admin/reports', { query: { status, ...(cursor && { cursor }) }, hat });
export type Resolution = Body<paths['/api/v1/admin/reports/{case}/resolve']['post']>;
export const resolveReport = ({ id, etag }: ReportCase, body: Resolution): Promise<unknown> =>
  ask('post', '/api/v1/admin/reports/{case}/resolve', { at: { case: id }, body, hat, ...ifMatch(etag) });
export const searchUsersByPrefix = async (q: string): Promise<UserMatch[]> =>
  (await ask('get', '/api/v1/admin/users', { query: { q, prefix: true }, hat })).items;
export const searchUsers = async (q: string, exact = false): Promise<UserMatch[]> =>
  (await ask('get', '/api/v1/admin/users', { query: { q, ...(exact && { exact }) }, hat })).items;
