import { describe, expect, it } from 'vitest';
import { blankForm, type Body } from '../draft';
import { type CheckedRow, checkRow, parseDuration } from '../import/check';
import { rowChecker } from '../import/labels';
import type { Cells } from '../import/names';
import { planLots } from '../import/plan';
import { missingPhotos, photoMatcher } from '../import/rows';
import { LotSubmission, type QueuedLot, type SubmissionPorts } from '../import/submit';

const CURRENCIES = ['KRW', 'USD', 'EUR'];

const check = (cells: Cells): CheckedRow =>
  checkRow({ title: 'Mug', ...cells }, { defaults: blankForm('KRW', 30_000), currencies: CURRENCIES });

describe('a sheet', () => {
  it.each<[Cells, object]>([
    [{ start: '10' }, { errors: { start: 'tooLow' }, limit: { amount: 100, currency: 'KRW' } }],
    [{ start: '100', reserve: '10' }, { ok: true }],
    [
      { start: '100', buyNow: '9001' },
      { errors: { buyNow: 'tooHigh' }, limit: { amount: 9_000 } },
    ],
  ])('checks %j against what a card can be charged', (cells, expected) => {
    const priceLimits = { KRW: { minimum: 100, maximum: 9_000 } };
    const rules = { defaults: blankForm('KRW', 30_000), currencies: CURRENCIES, priceLimits };
    expect(checkRow({ title: 'Mug', ...cells }, rules)).toMatchObject(expected);
  });

  it('gives a row in yen that has no prices amounts that suit the yen', () => {
    const rules = { defaults: blankForm('USD', 30_000), currencies: ['USD', 'JPY'] };
    expect(checkRow({ title: 'Mug', currency: 'JPY' }, rules)).toMatchObject({
      body: { currency: 'JPY', start_price: 1_000, increments: [[0, 100]] },
    });
  });
});

describe('a row', () => {
  it.each<[Cells, Partial<Body>]>([
    [{ start: '1.2만' }, { start_price: 12_000 }],
    [{ start: '₩12,000', reserve: '-', buyNow: '0' }, { start_price: 12_000 }],
    [
      { start: '1.234,50 €', currency: 'eur' },
      { start_price: 123_450, currency: 'EUR', increments: [[0, 100]] },
    ],
    [
      { title: 'Tea\n bowl', description: 'a\r\nb\u0007' },
      { title: 'Tea bowl', description: 'a\nb' },
    ],
  ])('reads %o', (cells, body) => expect(check(cells)).toMatchObject({ ok: true, body }));

  it.each<[Cells, Cells]>([
    [
      { title: '', start: '' },
      { title: 'missing', start: 'missing' },
    ],
    [{ start: '12.000' }, { start: 'precision' }],
    [
      { start: '$12', reserve: '#REF!' },
      { start: 'amount', reserve: 'amount' },
    ],
    [
      { start: '5000', buyNow: '4000', step: '0' },
      { buyNow: 'buyNow', step: 'step' },
    ],
    [
      { quantity: '0', duration: '5' },
      { quantity: 'quantity', duration: 'duration' },
    ],
    [{ title: 'a'.repeat(118), quantity: '2' }, { title: 'title' }],
    [{ description: 'a'.repeat(4_001) }, { description: 'description' }],
    [{ currency: 'BTC' }, { currency: 'currency' }],
  ])('reports each wrong cell of case %#', (cells, errors) => expect(check(cells)).toEqual({ ok: false, errors }));

  it.each([
    ['45', undefined],
    ['1분 30초', 90_000],
    ['1:30', 90_000],
    ['2 Min', 120_000],
    ['2 days', undefined],
    ['1분 30', undefined],
  ])('reads the duration %s', (text, ms) => expect(parseDuration(text)).toBe(ms));

  it('gets the photos that it names, or else the one that is called like its title', () => {
    const [front, back, bowl] = [{ name: 'IMG_1.JPG' }, { name: 'img_2.png' }, { name: '찻_잔.jpg'.normalize('NFD') }];
    const match = photoMatcher([front, back, bowl]);
    expect(match({ photos: 'C:\\photos\\img_2.png; IMG_1' })).toEqual([back, front]);
    expect(match({ title: '찻 잔', photos: '' })).toEqual([bowl]);
    expect(missingPhotos({ photos: 'img_1.jpg, lid.jpg;' }, match)).toEqual(['lid.jpg']);
  });
});

const body = (title: string): Body => ({ title }) as Body;

it('numbers a quantity, whose lots share the photos of the first or of the original', () => {
  const plan = planLots([
    { body: body('Pot'), quantity: 1, files: [] },
    { body: body('Mug'), quantity: 2, files: ['mug.jpg'], mediaOf: 'old' },
    { body: body('Cup'), quantity: 2, files: [], mediaOf: 'old' },
  ]);
  expect(plan.map((lot) => [lot.body.title, lot.files.length, lot.mediaOf])).toEqual([
    ['Pot', 0, undefined],
    ['Mug #1', 1, undefined],
    ['Mug #2', 0, 1],
    ['Cup #1', 0, 'old'],
    ['Cup #2', 0, 'old'],
  ]);
});

describe('lot numbers', () => {
  it.each([
    ['1*2 2 3', '', '1a 1b 2 3'],
    ['#7 ００８ A-1 가1 7B*2', '', '7 008 A-1 가1 7B-1 7B-2'],
    ['1 1 1*2', '', '1 labelInFile labelInFile'],
    ['1*2 1B', '', '1a 1b labelInFile'],
    ['1 2*2 3', '1 2B', 'labelInShow labelInShow 3'],
    ['- 1 -*2 7', '5', '8 1 9a 9b 7'],
    ['=1 #N/A 123456789012*2 123456789012', '', 'label label label 123456789012'],
    ['- -*2', '1', 'none none none'],
  ])('%s beside [%s] become %s', (file, inUse, expected) => {
    const rows = file.split(' ').map((row) => {
      const [label = '', quantity = ''] = row.split('*');
      return { title: 'Mug', label, quantity };
    });
    const rules = { defaults: blankForm('KRW', 30_000), currencies: CURRENCIES };
    const labels = rows
      .map(rowChecker(rows, inUse.split(' '), rules))
      .flatMap((row) =>
        row.ok ? planLots([{ ...row, files: [] }]).map(({ label }) => label ?? 'none') : [String(row.errors.label)],
      );
    expect(labels.join(' ')).toBe(expected);
  });

  it('reach the server for each of a hundred copies, whose title stays as written', async () => {
    const queued: QueuedLot[] = [];
    const ports: SubmissionPorts<string> = {
      createDraft: async ({ title }) => title,
      queue: async (lots) => void queued.push(...lots),
      upload: () => undefined,
    };
    const plan = planLots<string>([{ body: body('Mug'), quantity: 100, label: '4', files: [] }]);
    await new LotSubmission(plan).run(ports, () => undefined);
    expect(new Set(queued.map(({ label }) => label)).size).toBe(100);
    expect(queued.slice(25, 27)).toMatchObject([
      { auction: 'Mug', label: '4z' },
      { auction: 'Mug', label: '4aa' },
    ]);
  });
});

it('resumes after lost responses without creating, queueing or uploading anything twice', async () => {
  const [drafts, queue, uploaded] = [new Map<string, string>(), new Map<string, QueuedLot>(), [] as string[]];
  const lost = new Set(['create Mug #33', 'queue Mug #51']);
  const loseOnce = (response: string): void => {
    if (lost.delete(response)) throw new Error(response);
  };
  const ports: SubmissionPorts<string> = {
    createDraft: async ({ title }, key) => {
      drafts.set(key, title);
      loseOnce(`create ${title}`);
      return title;
    },
    queue: async (lots) => {
      for (const lot of lots) queue.set(lot.auction, lot);
      loseOnce(`queue ${lots[0]?.auction}`);
    },
    upload: (auction) => void uploaded.push(auction),
  };
  const submission = new LotSubmission(planLots([{ body: body('Mug'), quantity: 60, files: ['mug.jpg'] }]));
  const run = (): Promise<void> => submission.run(ports, () => undefined);
  await expect(run()).rejects.toThrow('create Mug #33');
  expect([submission.added, submission.unqueued.length]).toEqual([25, 9]);
  await expect(run()).rejects.toThrow('queue Mug #51');
  await run();
  expect([...queue.keys()]).toEqual(Array.from({ length: 60 }, (_, index) => `Mug #${index + 1}`));
  expect([drafts.size, queue.get('Mug #60')?.media_of, uploaded]).toEqual([60, 'Mug #1', ['Mug #1']]);
});

it('leaves out a refused lot, and adds the others once although a response is lost', async () => {
  const [queued, refusal] = [new Set<string>(), new Error('refused')];
  let losses = 1;
  const ports: SubmissionPorts<string> = {
    createDraft: ({ title }) => (title === 'Lot 3' ? Promise.reject(refusal) : Promise.resolve(title)),
    isRefusal: (caught) => caught === refusal,
    queue: async (lots) => {
      for (const { auction } of lots) queued.add(auction);
      if (queued.has('Lot 29') && losses-- > 0) throw new Error('lost');
    },
    upload: () => undefined,
  };
  const items = Array.from({ length: 30 }, (_, index) => ({ body: body(`Lot ${index}`), quantity: 1, files: [] }));
  const submission = new LotSubmission<string>(planLots(items));
  await expect(submission.run(ports, () => undefined)).rejects.toThrow('lost');
  await submission.run(ports, () => undefined);
  expect([submission.added, queued.size, [...submission.refusals]]).toEqual([29, 29, [[3, refusal]]]);
});
