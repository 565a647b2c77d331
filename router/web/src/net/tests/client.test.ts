import { afterEach, expect, it, vi } from 'vitest';
import { client, type Refused } from '../client';

afterEach(() => {
  vi.unstubAllGlobals();
  vi.useRealTimers();
});

/** Nobody answers the first call; the others get these, one after the other. */
function answering(...answers: Response[]) {
  const sent: Request[] = [];
  vi.stubGlobal('fetch', async (url: string, { signal: _, ...init }: RequestInit) => {
    sent.push(new Request(url, init));
    const answer = sent.length > 1 && answers.shift();
    if (!answer) throw new TypeError('nobody is there');
    return answer;
  });
  return sent;
}

it('says what an operation is told, and the same again elsewhere where nobody answered', async () => {
  const sent = answering(new Response(null, { status: 204 }), Response.json({ code: 'auth', title: 'Who?', status: 401 }, { status: 401 }));
  const sites = ['https://a.example', 'https://b.example'];
  const lapsed = vi.fn();
  const { ask } = client({ base: () => sites[0] ?? '', token: (hat) => `${hat}'s`, lapsed, unreachable: () => sites.shift() });

  await ask('put', '/api/v1/me/auctions/{id}', { at: { id: 'a b' }, body: { watching: true }, hat: 'bidder' });
  expect(sent.map(({ method, url }) => `${method} ${url}`)).toEqual(['a', 'b'].map((site) => `PUT https://${site}.example/api/v1/me/auctions/a%20b`));
  const [first, second] = sent.map(({ headers }) => [headers.get('Authorization'), headers.get('Idempotency-Key')]);
  expect(first).toEqual(["Bearer bidder's", expect.stringMatching(/^[a-z2-7]{20}$/)]);
  expect(second).toEqual(first);
  expect(await sent[1]?.json()).toEqual({ watching: true });

  await expect(ask('get', '/api/v1/search', { query: { q: '항아리', limit: 1 } })).rejects.toMatchObject({ problem: { code: 'auth' } });
  expect(sent[2]?.url).toBe('https://b.example/api/v1/search?q=%ED%95%AD%EC%95%84%EB%A6%AC&limit=1');
  expect(lapsed).toHaveBeenCalledOnce();
});

/** Answers the first `refusals` requests with 503, and records when each request came. */
function refusing(refusals: number, problem: object, retryAfterS: number): number[] {
  vi.useFakeTimers();
  const [start, times] = [Date.now(), [] as number[]];
  vi.stubGlobal('fetch', async () =>
    times.push(Date.now() - start) > refusals
      ? new Response(null, { status: 204 })
      : Response.json({ status: 503, ...problem }, { status: 503, headers: { 'Retry-After': String(retryAfterS) } }),
  );
  return times;
}

/** The status or the problem's code, once all timers have run. */
async function outcome(call: Promise<Response>): Promise<unknown> {
  const settled = call.then(
    ({ status }) => status,
    (caught: Refused) => caught.problem.code,
  );
  await vi.runAllTimersAsync();
  return settled;
}

it('waits for a busy edge as long as the body says, and stays there', async () => {
  const times = refusing(6, { code: 'busy', retry_after_ms: 1_500 }, 2);
  const [unreachable, stopped] = [vi.fn(), vi.fn()];
  const { call } = client({ base: () => 'https://stay.example', unreachable, busy: () => stopped });
  expect(await outcome(call('/pay', { method: 'POST' }))).toBe(204);
  expect(times).toEqual([0, 1_500, 3_000, 4_500, 6_000, 7_500, 9_000]);
  expect([unreachable.mock.calls.length, stopped.mock.calls.length]).toEqual([0, 1]);
});

it('gives up on a busy edge after 30 s, and the next call does not come early either', async () => {
  const times = refusing(3, { code: 'busy', retry_after_ms: 12_000 }, 12);
  const { call } = client({ base: () => 'https://full.example' });
  expect([await outcome(call('/x')), await outcome(call('/x'))]).toEqual(['busy', 204]);
  expect(times).toEqual([0, 12_000, 24_000, 36_000]);
});

it.each([
  [{ code: 'unavailable' }, 3, {}, [0, 3_000], 204],
  [{ code: 'unavailable' }, 60, {}, [0], 'unavailable'],
  [{ code: 'busy', retry_after_ms: 1 }, 1, { once: true }, [0], 'busy'],
])('never retries before Retry-After (case %#)', async (problem, retryAfterS, options, expected, result) => {
  const times = refusing(1, problem, retryAfterS);
  expect(await outcome(client({ base: () => 'https://later.example' }).call('/x', options))).toBe(result);
  expect(times).toEqual(expected);
});
