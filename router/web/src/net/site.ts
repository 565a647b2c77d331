/** API calls for the site's settings and documents, consent, and applications to sell. */
import type { components } from '../core/openapi';
import type { ReturnRules } from '../core/returns';
import { ask } from './api';
import type { Hat } from './client';
import { type Etag, ifMatch } from './precondition';

type Schemas = components['schemas'];
type Site = Schemas['SiteLinks'];
export type SiteSettings = Schemas['SiteSettings'];
export type SiteDocument = Schemas['SiteDocument'];
export type DocumentName = Schemas['DocumentName'];
export type DocumentRef = Schemas['DocumentRef'];
export type SellerApplication = Schemas['SellerApplication'];
export type SellerApproval = Schemas['SellerApproval'];
export type ApprovalStatus = Schemas['ApprovalStatus'];
type ApplicationPage = Schemas['SellerApplicationPage'];

const hat = 'bidder';
const UPLOAD_TIMEOUT_MS = 30_000;

export const getSettings = (signal?: AbortSignal): Promise<SiteSettings> =>
  ask('get', '/api/v1/admin/site', { hat, signal });
export const saveSettings = ({ etag, ...body }: SiteSettings): Promise<SiteSettings> =>
  ask('put', '/api/v1/admin/site', { body, hat, ...ifMatch(etag) });
export const saveLogo = (png: string): Promise<Site> =>
  ask('put', '/api/v1/admin/site/logo', { body: { png }, hat, ms: UPLOAD_TIMEOUT_MS });
export const getReturnRules = (signal?: AbortSignal): Promise<ReturnRules> =>
  ask('get', '/api/v1/admin/site/returns', { hat, signal });
export const saveReturnRules = ({ etag, ...body }: ReturnRules): Promise<ReturnRules> =>
  ask('put', '/api/v1/admin/site/returns', { body, hat, ...ifMatch(etag) });
export const getSiteShipping = (signal?: AbortSignal): Promise<Schemas['SiteShipping']> =>
  ask('get', '/api/v1/admin/site/shipping', { hat, signal });
export const saveSiteShipping = ({ etag, ...body }: Schemas['SiteShipping']): Promise<Schemas['SiteShipping']> =>
  ask('put', '/api/v1/admin/site/shipping', { body, hat, ...ifMatch(etag) });
export const removeLogo = (): Promise<Site> => ask('delete', '/api/v1/admin/site/logo', { hat });

/** Without a `version`, gets the one in force. */
export const getDocument = (document: DocumentName, version?: number, signal?: AbortSignal): Promise<SiteDocument> =>
  ask('get', '/api/v1/site/documents/{document}', { at: { document }, query: version ? { version } : {}, signal });
export const publishDocument = (document: DocumentName, body: Schemas['NewDocument'], etag: Etag): Promise<Site> =>
  ask('put', '/api/v1/admin/site/documents/{document}', {
    at: { document },
    body,
    hat,
    ms: UPLOAD_TIMEOUT_MS,
    ...ifMatch(etag),
  });
export const withdrawDocument = (document: DocumentName, etag: Etag): Promise<Site> =>
  ask('delete', '/api/v1/admin/site/documents/{document}', { at: { document }, hat, ...ifMatch(etag) });

export const getPendingDocuments = async (as: Hat, signal: AbortSignal): Promise<DocumentRef[]> =>
  (await ask('get', '/api/v1/me/consents', { hat: as, signal })).pending;
export function acceptDocuments(as: Hat, documents: DocumentRef[]): Promise<unknown> {
  const body = Object.fromEntries(documents.map(({ document, version }) => [document, version]));
  return ask('post', '/api/v1/me/consents', { body, hat: as });
}

export const getApproval = (signal?: AbortSignal): Promise<SellerApproval> =>
  ask('get', '/api/v1/me/seller-application', { hat: 'seller', signal });
export const applyToSell = (message: string, etag: Etag): Promise<SellerApproval> =>
  ask('put', '/api/v1/me/seller-application', { body: { message }, hat: 'seller', ...ifMatch(etag) });
export const listApplications = (status: ApprovalStatus, cursor?: string): Promise<ApplicationPage> =>
  ask('get', '/api/v1/admin/seller-applications', { query: { status, ...(cursor && { cursor }) }, hat });

/** Pages through the lists, because the API cannot read one user's application. */
export async function findApplication(id: string): Promise<SellerApplication | undefined> {
  for (const status of ['pending', 'rejected', 'approved'] as const) {
    let cursor: string | undefined;
    do {
      const { items, next } = await listApplications(status, cursor);
      const found = items.find(({ user }) => user === id);
      if (found) return found;
      cursor = next ?? undefined;
    } while (cursor);
  }
  return undefined;
}

export const decideApplication = (
  id: string,
  approved: boolean,
  note: string,
  etag: Etag,
): Promise<SellerApplication> =>
  ask('put', '/api/v1/admin/seller-applications/{id}', { at: { id }, body: { approved, note }, hat, ...ifMatch(etag) });
