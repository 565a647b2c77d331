// A new form or replacing write cannot be left out of the checks for outdated writes without a stated reason.
import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { sources } from './sources';

const CREATES = 'creates something, and replaces nothing';
const READS = 'stores nothing';
const DECIDES = 'sends a decision with the version that it showed, through `explainOutdated`';
const GUARDED = 'the request names the amount, plan or entry that it showed';

/** The forms that no case of `checkEditor` (tests/lib/editors.mjs) names as its `source`. */
const UNCHECKED_FORMS: Record<string, string> = {
  'pages/search.tsx': READS,
  'ui/account/nameprompt.tsx': 'sets the one field of a new account',
  'ui/admission.tsx': 'sets one bidder’s standing, and sends nothing that it read',
  'ui/bank/account.tsx': DECIDES,
  'ui/bank/download.tsx': READS,
  'ui/bank/parts.tsx': 'reads a transfer again before its result, and the other steps skip or refuse a changed one',
  'ui/books/decisions.tsx': DECIDES,
  'ui/chat.tsx': CREATES,
  'ui/cluster/backups.tsx': READS,
  'ui/cluster/login.tsx': READS,
  'ui/cluster/operation.tsx': GUARDED,
  'ui/cluster/regions.tsx': 'leads to a plan, which ui/cluster/operation.tsx confirms',
  'ui/cluster/shards.tsx': 'leads to a plan, which ui/cluster/operation.tsx confirms',
  'ui/cluster/tokens.tsx': CREATES,
  'ui/inbox/email.tsx': 'takes effect only with the code that was sent to the new address',
  'ui/moderation.tsx': CREATES,
  'ui/orders/actions.tsx': DECIDES,
  'ui/orders/aftersale/chargebacks.tsx': 'uses `useEditor` for its one field, and exists only with a card processor',
  'ui/orders/aftersale/problem.tsx': CREATES,
  'ui/orders/aftersale/thread.tsx': CREATES,
  'ui/orders/followup.tsx': GUARDED,
  'ui/orders/returns/dialog.tsx': DECIDES,
  'ui/payments/methodform.tsx': GUARDED,
  'ui/payments/payoutaccount.tsx': CREATES,
  'ui/payments/refund.tsx': DECIDES,
  'ui/prepare/listeditor.tsx': CREATES,
  'ui/report.tsx': CREATES,
  'ui/room/bidform.tsx': CREATES,
  'ui/room/prebid.tsx': 'sends the version of the lot that it showed',
  'ui/sales/shipform.tsx': '`shipParcel` compares the order with the parcel that it showed',
  'ui/setup/preset.tsx': 'sends the revision of its preview',
  'ui/shell/header.tsx': READS,
  'ui/signin.tsx': CREATES,
  'ui/site/consent.tsx': GUARDED,
  'ui/staff/auctions.tsx': READS,
  'ui/staff/ban.tsx': DECIDES,
  'ui/staff/limit.tsx': DECIDES,
  'ui/staff/payoutaccount.tsx': GUARDED,
  'ui/staff/reconciliation.tsx': READS,
  'ui/staff/sales.tsx': READS,
  'ui/staff/users.tsx': READS,
  'ui/studio/addlot.tsx': CREATES,
  'ui/studio/lots/bulkedit.tsx': 'reads each lot again, and skips one whose listed terms have changed',
  'ui/studio/schedule.tsx': 'uses `useEditor` for its one field, which it reads again before it writes',
};

const SWITCH = 'turns one thing on or off';

/** The paths that are written with PUT and without `ifMatch`. */
const UNCONDITIONAL_WRITES: Record<string, string> = {
  '/api/v1/admin/guests/{id}/ban': SWITCH,
  '/api/v1/admin/site/logo': 'replaces the image with the one that the user chose',
  '/api/v1/auctions/{id}/bidders/{who}': 'sets one bidder’s standing',
  '/api/v1/auctions/{id}/pre-bid': 'has the version in its body',
  '/api/v1/me/auctions/{id}': SWITCH,
  '/api/v1/me/following/{id}': SWITCH,
  '/api/v1/me/push': SWITCH,
  '/api/v1/me/reminders/{id}': SWITCH,
  '/api/v1/me/saved-shows/{id}': SWITCH,
  '/api/v1/orders/{id}/messages/read': 'only moves forward',
};

const TESTS = new URL('../tests/', import.meta.url);

it('checks each form against a concurrent change, or says why not', () => {
  const checked = readdirSync(TESTS)
    .filter((name) => name.endsWith('.test.mjs'))
    .flatMap((name) => [...readFileSync(new URL(name, TESTS), 'utf8').matchAll(/source: '([\w/]+\.tsx)'/g)])
    .map(([, path]) => path);
  const forms = sources.filter(({ text }) => /<form\b/.test(text)).map(({ path }) => path);
  expect(forms.filter((path) => !checked.includes(path)).toSorted()).toEqual(Object.keys(UNCHECKED_FORMS).toSorted());
});

it('sends a version with each PUT, or says why not', () => {
  const unconditional = sources.flatMap(({ text }) =>
    [...text.matchAll(/\bask\(\s*(?:\w+ \? )?'put'(?: : '\w+')?,\s*('[^']+'|\w+),[^;]*/g)]
      .filter(([call]) => !call.includes('ifMatch('))
      .map(([, path = '']) =>
        path.startsWith("'") ? path.slice(1, -1) : new RegExp(`${path} = '([^']+)'`).exec(text)?.[1],
      ),
  );
  expect([...new Set(unconditional)].toSorted()).toEqual(Object.keys(UNCONDITIONAL_WRITES).toSorted());
});
