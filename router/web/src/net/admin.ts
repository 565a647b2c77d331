/** Requests to the admin API, as the signed-in account or with an API token that the operator has entered. */
import { signal } from '@preact/signals';
import { withTimeout } from '../core/abort';
import type { Activity, AuditEntry, MapNode, Overview } from '../core/cluster';
import type { components } from '../core/openapi';
import type { Problem } from '../core/types';
import { tabStore } from '../storage';
import { sendPatiently } from './busy';
import { elsewhere, origin } from './origins';
import { noteResponse } from './release';
import { lapsed, ready, session } from './session';

type Schemas = components['schemas'];

const TOKEN_KEY = 'rushroom.api-token';
const READ_TIMEOUT_MS = 6_000;
const WRITE_TIMEOUT_MS = 20_000;
const BACKUP_TIMEOUT_MS = 900_000;

/** Kept in session storage, so that it is gone when the tab closes. */
export const apiToken = signal(tabStore.get(TOKEN_KEY) ?? '');

export function setApiToken(token: string): void {
  apiToken.value = token;
  tabStore.set(TOKEN_KEY, token || undefined);
}

type Refusal = Schemas['Rejection'];

/** A problem response, a guard rail's refusal, or with `status` 0 a network failure. */
export class AdminError extends Error {
  constructor(
    readonly status: number,
    readonly refusal: Refusal,
  ) {
    super(refusal.why);
  }
}

export const adminError = (caught: unknown): AdminError =>
  caught instanceof AdminError ? caught : new AdminError(0, { code: 'unreachable', why: '', may_be_forced: false });

interface RequestOptions {
  method?: string;
  body?: unknown;
  base?: string;
  timeoutMs?: number;
}

/** Repeats only a request that the edge has shed, because a change is not idempotent. */
async function send(path: string, { method = 'GET', body, base, timeoutMs }: RequestOptions = {}): Promise<Response> {
  await ready();
  const token = apiToken.peek() || session('bidder').peek()?.token;
  const headers = new Headers(token ? { Authorization: `Bearer ${token}` } : {});
  if (body !== undefined) headers.set('Content-Type', 'application/json');
  const edge = base ?? origin();
  const abort = withTimeout(timeoutMs ?? (method === 'GET' ? READ_TIMEOUT_MS : WRITE_TIMEOUT_MS));
  const init = { method, headers, signal: abort, body: body === undefined ? null : JSON.stringify(body) };
  const sent = sendPatiently(`${edge}/api/v1/${path}`, (url) => fetch(url, init), { signal: abort });
  const response = await sent.catch((caught: unknown) => {
    if (edge === origin()) elsewhere();
    throw adminError(caught);
  });
  noteResponse(response);
  if (response.ok) return response;
  if (response.status === 401 && token && !apiToken.peek()) lapsed('bidder');
  const reply: Partial<Problem> & { refused?: Refusal } = await response.json().catch(() => ({}));
  throw new AdminError(
    response.status,
    reply.refused ?? {
      code: reply.cause ?? reply.code ?? 'unavailable',
      why: reply.detail ?? reply.title ?? '',
      may_be_forced: false,
    },
  );
}

const json = async <T>(path: string, options?: RequestOptions): Promise<T> => (await send(path, options)).json();

export type Access = Schemas['AdminAccess'];
export const getAccess = (): Promise<Access> => json('admin/access');
export const getOverview = (): Promise<Overview> => json('admin/overview');
export const getActivity = (seconds: number): Promise<Activity> => json(`cluster/activity?seconds=${seconds}`);

export type ShardStatus = Schemas['ShardStatus'];
export const getStatus = (): Promise<Schemas['ClusterStatus']> => json('cluster');

/** As much of the overview as is available while the admin API is disabled. */
export async function getBasicOverview(): Promise<Overview> {
  const status = await getStatus();
  const nodes = status.nodes.map((node): MapNode => ({ ...node, standing: 'active' }));
  const shards = status.shards.map((shard) => ({ ...shard, goal: null }));
  const none = { warnings: [], moves: [], waits: [], sealed: [], overrides: [], history: [], audit: [] };
  return {
    ...none,
    node: status.me,
    version: 0,
    paused: false,
    may_be_old: false,
    nodes,
    shards,
    roster: status.roster ?? [],
    region_policy: status.region_policy ?? null,
  };
}

export type Versions = Schemas['ClusterVersions'];
export const getVersions = (): Promise<Versions> => json('admin/versions');

/** The changes that the console offers. */
export type MapChange = Schemas['MapChange'] &
  (
    | { kind: 'rebalance' | 'pause' | 'resume_rebalance' | 'leader_region' | 'markets' | 'clear_regions' }
    | { kind: 'drain' | 'resume' | 'decommission' | 'move' | 'clear_override' }
    | { kind: 'cancel'; shard?: number }
  );

/** `version` is that of the map which the plan starts from. */
export type Plan = Omit<Schemas['ChangePlan'], 'stored'>;
export interface ChangeOptions {
  dry_run?: boolean;
  force?: string | undefined;
  version?: number | undefined;
}

export const changeMap = (change: MapChange, options: ChangeOptions = {}): Promise<Plan> =>
  json('admin/changes', { method: 'POST', body: { change, ...options } });

export const transferLeader = (
  shard: number,
  to: number,
  options: Omit<ChangeOptions, 'version'>,
): Promise<Schemas['LeaderTransferResult']> =>
  json(`admin/shards/${shard}/leader`, { method: 'POST', body: { to, ...options } });

export const addNode = (): Promise<Response> => send('admin/nodes', { method: 'POST' });
export const signalNode = (id: number, action: 'start' | 'stop'): Promise<Response> =>
  send(`admin/nodes/${id}/${action}`, { method: 'POST' });

/** Only a shard's leader serves its backup, so this follows the addresses in `not_leader` refusals. */
export async function downloadBackup(shard: number, base = origin(), redirectsLeft = 3): Promise<Blob> {
  try {
    return await (await send(`admin/shards/${shard}/backup`, { base, timeoutMs: BACKUP_TIMEOUT_MS })).blob();
  } catch (caught) {
    const leader = adminError(caught).refusal.leader?.http.replace(/\/$/, '');
    if (!leader || redirectsLeft === 0) throw caught;
    return downloadBackup(shard, leader, redirectsLeft - 1).catch((again: unknown) =>
      Promise.reject(adminError(again).status === 0 ? caught : again),
    );
  }
}

export interface AuditPage {
  items: AuditEntry[];
  next: string | null;
}
export const getAudit = (cursor?: string): Promise<AuditPage> =>
  json(`admin/audit?kind=action&limit=100${cursor ? `&cursor=${encodeURIComponent(cursor)}` : ''}`);

export type TokenInfo = Schemas['ApiTokenInfo'];
export const listTokens = async (): Promise<TokenInfo[]> => (await json<Schemas['ApiTokenList']>('admin/tokens')).items;

/** The API revokes by name, so this first checks that the name has not passed to a new token. */
export async function revokeToken({ name, created_ms: createdMs }: TokenInfo): Promise<void> {
  const current = (await listTokens()).find((token) => token.name === name);
  if (current && current.created_ms !== createdMs)
    throw new AdminError(412, { code: 'token_replaced', why: '', may_be_forced: false });
  await send(`admin/tokens/${encodeURIComponent(name)}`, { method: 'DELETE' });
}

export const createToken = async (body: {
  name: string;
  scopes: string[];
  expires_in_s: number | null;
}): Promise<string> => (await json<Schemas['CreatedApiToken']>('admin/tokens', { method: 'POST', body })).token;

/** The reasons and warnings of this page's node, whether or not it is ready. */
export const getMissing = async (): Promise<string[]> => {
  const said = (await (await fetch(`${origin()}/readyz`)).json()) as { reasons: string[]; warnings: string[] };
  return [...said.reasons, ...said.warnings];
};
