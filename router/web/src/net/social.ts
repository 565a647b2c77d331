/** API calls for seller profiles, follows and reports. */
import { call } from './api';

export type ReportTarget = { kind: 'user' | 'auction' | 'show'; id: string };
export const REPORT_REASONS = ['counterfeit', 'prohibited', 'fraud', 'harassment', 'spam', 'other'] as const;
export type ReportReason = (typeof REPORT_REASONS)[number];

export const isFollowing = async (id: string): Promise<boolean> => ((await (await call(`/api/v1/me/following/${id}`, { hat: 'bidder' })).json()) as { following: boolean }).following;
export const setFollowing = (id: string, following: boolean): Promise<unknown> => call(`/api/v1/me/following/${id}`, { method: following ? 'PUT' : 'DELETE', hat: 'bidder' });
export const sendReport = (target: ReportTarget, reason: ReportReason, details: string): Promise<unknown> => call('/api/v1/reports', { method: 'POST', body: { target, reason, details }, hat: 'bidder' });
