/**
 * The HTTP API for any page, typed by the description that the server gives of itself: what doesn't fit an operation isn't compiled. This
 * site's own page calls by it (`api.ts`). Another takes this file with what it imports, and says where the API is and who calls:
 *
 *     const { ask } = client({ base: () => 'https://auctions.example', token: () => myToken });
 *     const { items, next } = await ask('get', '/api/v1/search', { query: { q: 'lamp' } });
 *     await ask('put', '/api/v1/me/auctions/{id}', { at: { id: 'lot-1' }, body: { watching: true } });
 *
 * Each call answers with its object or throws a `Refused` that carries the coded problem; a network failure is the problem `unavailable`,
 * so callers know one kind of error only. What leaves the outcome open is repeated under the same key, no earlier than
 * `Retry-After` says. An overloaded edge's `busy` is repeated at the same edge for up to 30 s.
 */
import { withTimeout } from '../core/abort';
import { freshId } from '../core/names';
import type { paths } from '../core/openapi';
import type { Problem } from '../core/types';
import { retryAfterMs, sendPatiently, sleep } from './busy';

export class Refused extends Error {
  /** `waitMs`: how long the server asked its client to wait. */
  constructor(readonly problem: Problem, readonly waitMs?: number) {
    super(problem.title);
  }
}

/** As whom, for people who have a token for bidding and another for selling, as guests do. */
export type Hat = 'bidder' | 'seller';

export interface Site {
  /** Where the API is, without a `/` at its end. Asked before each attempt. */
  base: () => string;
  /** The token of whoever calls; none: nobody. `hat`: as the call has it. */
  token?: (hat: Hat | undefined) => string | undefined | Promise<string | undefined>;
  /** Who called isn't known (any more). */
  lapsed?: (hat: Hat | undefined) => void;
  /** Nobody answers there, and it is tried again. */
  unreachable?: () => void;
  /** A call has begun to wait for an overloaded edge. Returns the function to call when it stops waiting. */
  busy?: () => () => void;
  /** Sees every response. */
  received?: (response: Response) => void;
  /** A call that changes something has begun. Returns the function to call when it has ended. */
  writing?: () => () => void;
  /** Calls with `once` wait for an overloaded edge too, because its refusal has no effect. */
  alwaysWaits?: boolean;
}

/** Answers that leave the outcome open; safe to repeat under the same key. */
const REPEATABLE = new Set(['timeout', 'unavailable', 'busy']);
const TRIES = 4;
const CALL_MS = 8_000;
/** A call fails instead of waiting longer than this between those tries. */
const PAUSE_MAX_MS = 10_000;

interface Call { method?: string; body?: unknown; headers?: Record<string, string>; hat?: Hat; raw?: { type: string; text: string | Blob }; signal?: AbortSignal | undefined; once?: boolean; ms?: number }

async function refusal(response: Response): Promise<Problem> {
  try {
    const problem = (await response.json()) as Problem;
    if (typeof problem.code === 'string') return problem;
  } catch {
    // Not one of ours: a proxy's page, perhaps.
  }
  const code = response.status === 404 ? 'not_found' : response.status >= 500 ? 'unavailable' : 'bad_request';
  return { code, title: response.statusText, status: response.status };
}

type Method = 'get' | 'put' | 'post' | 'delete';
/** Paths that know this method. */
type Path<M extends Method> = { [P in keyof paths]: paths[P][M] extends { responses: unknown } ? P : never }[keyof paths];
type Json<T> = T extends { content: { 'application/json': infer J } } ? J : undefined;
/** What an operation is told. */
export type Body<O> = O extends { requestBody?: infer B } ? Json<B> : undefined;
type Answer<O> = O extends { responses: infer R } ? { [S in keyof R & (200 | 201 | 202 | 204)]: Json<R[S]> }[keyof R & (200 | 201 | 202 | 204)] : never;
type Given<O> = O extends { parameters: { path?: infer P; query?: infer Q } } ? { at?: P; query?: Q } : never;
type Ask<O> = Omit<Call, 'method' | 'body' | 'raw'> & Given<O> & { body?: Body<O> };
type Typed = <M extends Method, P extends Path<M>>(method: M, path: P, wish: Ask<paths[P][M]>) => Promise<Answer<paths[P][M]>>;

interface Wish extends Omit<Call, 'method' | 'raw'> { at?: Record<string, string | number>; query?: Record<string, string | number> }

/** `ask`: one operation as its description has it; `call`: anything else that is there. */
export function client(site: Site) {
  async function attempt(path: string, init: RequestInit, options: Call): Promise<Response> {
    const url = site.base() + path;
    const request = () => fetch(url, { ...init, signal: withTimeout(options.ms ?? CALL_MS, options.signal) });
    let response: Response;
    try {
      response = await (options.once && !site.alwaysWaits ? request() : sendPatiently(url, request, { signal: options.signal, onWait: site.busy }));
    } catch {
      throw new Refused({ code: 'unavailable', title: 'unreachable', status: 0 });
    }
    site.received?.(response);
    if (response.ok) return response;
    if (response.status === 401) site.lapsed?.(options.hat);
    const problem = await refusal(response);
    throw new Refused(problem, retryAfterMs(response, problem));
  }

  function call(path: string, options: Call = {}): Promise<Response> {
    const ended = (options.method ?? 'GET') === 'GET' ? undefined : site.writing?.();
    return callWithRetries(path, options).finally(ended);
  }

  async function callWithRetries(path: string, options: Call): Promise<Response> {
    const token = await site.token?.(options.hat);
    const headers = new Headers({ Accept: 'application/json, application/problem+json', ...options.headers });
    if (token) headers.set('Authorization', `Bearer ${token}`);
    const method = options.method ?? 'GET';
    if (method !== 'GET' && !headers.has('Idempotency-Key')) headers.set('Idempotency-Key', freshId());
    if (options.raw) headers.set('Content-Type', options.raw.type);
    else if (options.body !== undefined) headers.set('Content-Type', 'application/json');
    const body = options.raw?.text ?? (options.body === undefined ? null : JSON.stringify(options.body));
    for (let tries = 1; ; tries += 1) {
      try {
        return await attempt(path, { method, headers, body }, options);
      } catch (error) {
        if (options.signal?.aborted) throw error;
        const refused = error instanceof Refused ? error : undefined;
        if (!refused || !REPEATABLE.has(refused.problem.code) || options.once || tries >= TRIES) throw error;
        const pauseMs = Math.max(200 * tries, refused.waitMs ?? 0);
        const hasWaited = refused.problem.code === 'busy' && refused.problem.retry_after_ms != null;
        if (hasWaited || pauseMs > PAUSE_MAX_MS) throw error;
        if (refused.problem.status === 0) site.unreachable?.();
        await sleep(pauseMs, options.signal);
      }
    }
  }

  async function send(method: string, path: string, { at = {}, query = {}, ...options }: Wish): Promise<unknown> {
    const search = new URLSearchParams(Object.entries(query).map(([name, value]) => [name, String(value)])).toString();
    const where = path.replace(/\{(\w+)\}/g, (_, name: string) => encodeURIComponent(String(at[name]))) + (search && `?${search}`);
    const response = await call(where, { ...options, method: method.toUpperCase() });
    return response.status === 200 || response.status === 201 ? response.json() : undefined;
  }

  return { call, ask: send as Typed };
}
