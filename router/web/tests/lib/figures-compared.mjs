// What each figure must be, given the ledger. A lot's amounts must add up to it, and be the same wherever they appear.
import { sum } from './figures.mjs';
import { CURRENCY } from './figures-site.mjs';

const ENDED = ['canceled', 'refund_due', 'refunded'];
const UNPAID = ['awaiting_checkout', 'awaiting_payment', 'payment_reported'];
const PENDING_WAITS = ['delivery', 'period', 'reserve'];
const AVAILABLE_WAITS = ['sending', 'next_batch'];

const inCurrency = (rows) => rows.filter(({ currency }) => currency === CURRENCY);
const isUnpaid = ({ state }) => UNPAID.includes(state);
const isStanding = ({ state }) => !ENDED.includes(state);
const isCharged = (order) => !isUnpaid(order) && order.state !== 'canceled';
const isSameLot = (lot, other) => lot.auction === other.auction && (lot.offer ?? other.offer) === other.offer;
const pick = (object, ...fields) => Object.fromEntries(fields.map((field) => [field, object[field] ?? 0]));

/** The figures of these sellers' ledgers, from their postings. Credits are negative. */
async function readLedger(check, site, sellers) {
  const postings = [];
  for (const { id: seller } of sellers) {
    const { balances, items } = await check.json(site.operator, '/ledger', { seller, limit: 100 });
    const own = items.flatMap(({ event, postings: all }) => all.map((posting) => ({ ...posting, event })));
    for (const total of balances[0].accounts) {
      const amount = sum(own, (posting) => (posting.account === total.account ? posting.amount : 0));
      check.equal(total.account, total, { amount });
    }
    postings.push(...own);
  }
  const debit = (...accounts) => sum(postings, ({ account, amount }) => (accounts.includes(account) ? amount : 0));
  const credit = (...accounts) => 0 - debit(...accounts);
  const paidFees = postings.filter(({ account, event }) => account === 'fees' && event === 'paid');
  return {
    debit,
    credit,
    paid: credit('sales', 'shipping', 'tax_collected', 'receivable'),
    processingFees: sum(paidFees, ({ amount }) => amount),
    balance: debit('escrow', 'refunds_owed', 'commission_owed', 'debt'),
    owed: Math.max(0, credit('debt')),
    totals: {
      sales: credit('sales'),
      shipping: credit('shipping'),
      unpaid: credit('receivable'),
      refunds: credit('refunds'),
      chargebacks: credit('chargebacks'),
      commission: credit('commission'),
      fees: credit('fees'),
      adjustments: credit('adjustments'),
      tax: credit('tax_collected', 'tax_withheld'),
      payouts: credit('seller_cash'),
      direct_payments: 0,
      repayments: 0,
    },
  };
}

/** Returns the seller's orders, which the other views of a lot are then compared with. */
async function compareOrders(check, site, seller, ledger) {
  const { items: orders } = await check.json(site.operator, '/admin/orders', { seller: seller.id, limit: 50 });
  const { debit, credit } = ledger;
  const charged = orders.filter(isCharged);
  const standing = charged.filter(isStanding);
  const ended = charged.filter((order) => !isStanding(order));
  const booked = orders.filter(({ state }) => state !== 'canceled');
  check.equal('orders', booked, { amount: credit('sales'), shipping_fee: credit('shipping') });
  check.equal('charged orders', charged, { total: ledger.paid, processing_fee: ledger.processingFees });
  check.equal('standing orders', standing, { refunded: debit('refunds') - sum(ended, ({ total }) => total) });
  const taxes = charged.map(({ tax }) => tax);
  // An unpaid order shows the commission that its payment will cost.
  const decided = orders.filter((order) => !isUnpaid(order));
  const saleTax = sum(taxes, (tax) => tax.amount - tax.refunded);
  check.equal('orders', decided, { commission: debit('commission'), commission_tax: debit('tax_withheld') - saleTax });
  const refundedTax = credit('tax_collected') - debit('tax_withheld') + sum(standing, (order) => order.commission_tax);
  check.equal('taxes', taxes, { amount: credit('tax_collected'), refunded: refundedTax });
  const kept = ledger.paid - debit('refunds', 'commission', 'tax_withheld');
  const payouts = standing.map(({ payout }) => payout);
  check.equal('payouts', payouts, { amount: kept - sum(standing, (order) => order.processing_fee) });
  const refunds = charged.flatMap(({ transfers = [] }) => transfers.filter(({ kind }) => kind === 'refund'));
  if (ended.length > 0) check.equal('refunds', refunds, { amount: debit('refunds') });
  return orders;
}

function compareOrderSheet(check, rows, orders, ledger) {
  const { debit } = ledger;
  const commissionTax = sum(orders.filter(isCharged).filter(isStanding), (order) => order.commission_tax);
  check.equal('exported orders', rows, {
    paid: ledger.paid,
    refunded: debit('refunds'),
    commission: debit('commission'),
    commission_tax: commissionTax,
    net_tax: debit('tax_withheld') - commissionTax,
    processing_fee: ledger.processingFees,
  });
  check.same('the number of exported orders', rows.length, orders.length);
  for (const order of orders) {
    const row = rows.find(({ order_number: number }) => number.replace("'", '') === order.number);
    check.equal(order.title, row, {
      ...pick(order, 'shipping_fee', 'total'),
      price: order.amount,
      tax: order.tax?.amount ?? 0,
      payout: order.payout?.amount ?? 0,
      ...(row && 'partial_refunds' in row && { partial_refunds: order.refunded }),
    });
  }
}

async function compareAccountExport(check, user, orders) {
  const exported = (await check.json(user, '/me/export')).orders;
  check.same('the number of orders in an account export', exported.length, orders.length);
  for (const order of orders) {
    const row = exported.find((one) => isSameLot(one, order));
    const paid = isCharged(order) ? order.total : 0;
    check.same(`${order.title}: the exported state`, row?.state, order.state);
    check.equal(`${order.title} in an account export`, row, {
      ...pick(order, 'amount', 'shipping_fee', 'total'),
      tax: order.tax?.amount ?? 0,
      paid,
      total_refunded: isStanding(order) ? order.refunded : paid,
    });
  }
}

/** `bills` are the distinct parcels or receipts that together cover `orders`. */
function compareBills(check, what, bills, orders, ledger) {
  const disputed = orders.filter(({ state }) => state === 'disputed');
  check.equal(what, bills, {
    lot_count: orders.length,
    subtotal: sum(orders, (order) => order.amount),
    shipping_fee: sum(orders, (order) => order.shipping_fee),
    added_tax: sum(orders, (order) => order.tax?.amount),
    included_tax: 0,
    total: sum(orders, (order) => order.total),
    paid: ledger.paid,
    due: sum(orders.filter(isUnpaid), (order) => order.total),
    refunded: ledger.debit('refunds'),
    disputed: sum(disputed, (order) => order.total - order.refunded),
  });
}

async function compareReceipts(check, site, orders, ledger) {
  const parcels = new Map(orders.map(({ parcel }) => [parcel.number, parcel]));
  compareBills(check, 'parcels', [...parcels.values()], orders, ledger);
  const receipts = new Map();
  for (const order of orders.filter(isCharged)) {
    const target = { id: order.auction, offer: order.offer };
    const receipt = await check.json(site.buyer, '/orders/{id}/receipt', target);
    receipts.set(receipt.parcel.number, receipt);
    const lot = receipt.lots.find((one) => isSameLot(one, order));
    check.equal(`the receipt of ${order.title}`, lot, pick(order, 'amount', 'shipping_fee'));
  }
  const all = [...receipts.values()];
  compareBills(
    check,
    'receipts',
    all.map(({ parcel }) => parcel),
    orders.filter(isCharged),
    ledger,
  );
  check.equal(
    'receipts',
    all.flatMap(({ charges }) => charges),
    { amount: ledger.paid, applied: ledger.paid },
  );
}

async function compareUnpaid(check, site, orders) {
  for (const order of orders.filter(({ state }) => state === 'awaiting_payment')) {
    const page = await check.json(site.cardless, '/orders/{id}', { id: order.auction, offer: order.offer });
    check.equal(order.title, page, { amount_due: order.total });
    const quote = await check.json(site.cardless, '/orders/{id}/quote', { id: order.auction, combine: false });
    check.equal('a quote', quote, {
      subtotal: order.amount,
      shipping_fee: order.shipping_fee,
      total: order.total - order.tax.amount,
    });
  }
}

async function compareShow(check, site, orders, ledger) {
  const recap = await check.json(site.seller, '/shows/{id}/recap', { id: site.show });
  const { items: parcels } = await check.json(site.seller, '/me/parcels', { show: site.show, all: true });
  // The ledger has an order's tax only from its payment on.
  const unpaid = ledger.debit('receivable') + sum(orders.filter(isUnpaid), (order) => order.tax?.amount);
  const totals = { paid: ledger.paid - ledger.debit('refunds'), unpaid };
  check.equal('the recap', recap.totals, totals);
  check.equal('the parcels', parcels, totals);
  const standing = orders.filter(isStanding);
  const sold = recap.lots.filter(({ status }) => status !== 'canceled');
  check.equal('the recap', sold, { amount: sum(standing, (order) => order.amount) });
  const boxes = parcels.filter(({ lots }) => lots.some(isStanding));
  check.equal('the recap', recap, {
    buyers: new Set(standing.map(({ buyer }) => buyer.id)).size,
    parcels: boxes.length,
    parcels_to_ship: boxes.filter(({ lots }) => lots.some(({ state }) => state === 'paid')).length,
  });
  for (const order of orders) {
    const lot = parcels.flatMap(({ lots }) => lots).find((one) => isSameLot(one, order));
    const amounts = { ...pick(order, 'amount', 'shipping_fee'), added_tax: order.tax?.amount ?? 0 };
    check.equal(`the parcel of ${order.title}`, lot, amounts);
  }
  const disputed = orders.filter(({ state }) => state === 'disputed');
  const { items: disputes } = await check.json(site.operator, '/admin/disputes');
  check.equal('disputes', inCurrency(disputes), { amount: sum(disputed, (order) => order.total) });
}

function compareSummary(check, what, summary, { totals, balance, owed, credit, debit }) {
  check.equal(what, summary, { opening_balance: 0, closing_balance: balance, owed, tax_owed: credit('tax_owed') });
  check.equal(what, summary.totals, totals);
  const provider = { opening: 0, closing: debit('provider_balance'), fees: debit('provider_fees') };
  check.equal(what, summary.provider_balance, provider);
}

async function compareStatement(check, site, seller, ledger) {
  const { totals, balance, debit, credit } = ledger;
  const query = { seller: seller.id, month: site.month };
  const { summary, items } = await check.json(site.operator, '/statement', query);
  compareSummary(check, 'the statement', summary[0], ledger);
  check.equal('entries', items, { change: balance });
  check.equal(
    'entries',
    items.map(({ amounts }) => amounts),
    totals,
  );
  const provider = { change: debit('provider_balance'), fees: debit('provider_fees') };
  check.equal(
    'entries',
    items.map((entry) => entry.provider),
    provider,
  );
  const rows = await check.csv(site.operator, '/statement.csv', query);
  const changes = { provider_change: provider.change, provider_fees: provider.fees, tax_owed: credit('tax_owed') };
  for (const part of [rows.slice(0, -1), rows.at(-1)]) {
    check.equal('the exported statement', part, { ...totals, ...changes, change: balance });
  }
  check.equal('the exported statement', rows.at(-1), { balance, provider_balance: provider.change });
}

async function compareBalance(check, site, seller, orders, ledger) {
  const [sums] = (await check.json(site.operator, '/balance', { seller: seller.id })).currencies;
  const waiting = (waits) => sum(sums.upcoming, ({ wait, amount }) => (waits.includes(wait) ? amount : 0));
  const [pending, available] = [waiting(PENDING_WAITS), waiting(AVAILABLE_WAITS)];
  const held = ledger.balance + ledger.owed - pending - available;
  const { balance: net, owed } = ledger;
  check.equal('the balance', sums, { net, owed, commission_owed: 0, pending, available, held });
  check.equal('the balance', sums.upcoming, { amount: net + owed });
  const payouts = orders.flatMap(({ payout }) => payout ?? []);
  for (const wait of ['delivery', 'dispute']) {
    const amount = sum(payouts, (payout) => (payout.wait === wait ? payout.amount : 0));
    if (seller !== site.banned) check.same(`the balance that waits for a ${wait}`, waiting([wait]), amount);
  }
  const credited = payouts.filter((payout) => payout.reserve_until_ms);
  if (credited.length > 0) check.equal('credited lots', credited, { reserve: waiting(['reserve']) });

  const { items: batches } = await check.json(site.operator, '/payouts', { seller: seller.id });
  const paid = batches.filter(({ status }) => status === 'paid');
  if (seller !== site.banned) check.equal('paid batches', paid, { amount: ledger.debit('seller_cash'), reversed: 0 });
  const unsent = sum(payouts, (payout) => (AVAILABLE_WAITS.includes(payout.wait) ? payout.amount - payout.reserve : 0));
  check.same('the balance that is being paid out', available, unsent);

  const { items: listed } = await check.json(site.operator, '/admin/exposures', { limit: 100 });
  const exposure = listed.find(({ user, role }) => user === seller.id && role === 'seller');
  check.equal('the waiting money', exposure?.waits, { amount: held });
  check.equal('the exposure', exposure, { held_charges: 0, held_payouts: waiting(['review']) });
  if (seller === site.banned) {
    const sinceMs = exposure?.waits[0]?.since_ms;
    check.same('held money is dated from the ban', sinceMs >= site.banMs.from && sinceMs <= site.banMs.to, true);
  }
}

async function compareYear(check, site, seller, orders, { paid, debit }) {
  const query = { year: site.month.slice(0, 4) };
  const year = {
    sales: orders.filter(isCharged).length,
    gross: paid,
    refunds: debit('refunds', 'chargebacks'),
    fees: debit('commission', 'fees'),
    taxes: debit('tax_withheld'),
    consideration: paid - debit('refunds', 'chargebacks', 'commission', 'fees', 'tax_withheld'),
  };
  const all = await check.csv(site.operator, '/admin/seller-report.csv', query);
  check.equal(
    'the yearly report',
    all.filter((row) => row.seller === seller.id),
    year,
  );
  if (seller === site.banned) return;
  const reputation = await check.json(site.buyer, '/sellers/{id}/reputation', { id: seller.id });
  check.equal('the reputation', reputation, { sold_count: orders.filter(isCharged).filter(isStanding).length });
  check.equal('the yearly report', (await check.json(seller, '/seller-report', query)).quarters, year);
  check.equal('the yearly report', await check.csv(seller, '/seller-report.csv', query), year);
}

async function compareDashboard(check, site, ledgers, { paid, debit, credit }) {
  const [report] = inCurrency((await check.json(site.operator, '/admin/sales')).currencies);
  const totals = { paid, refunds: debit('refunds'), commission: debit('commission') };
  check.equal('the dashboard', report.totals, totals);
  check.equal(
    'the dashboard’s days',
    report.days.map((day) => day.totals),
    totals,
  );
  check.equal(
    'the dashboard’s sellers',
    report.top_sellers.map((seller) => seller.totals),
    totals,
  );
  check.equal('the dashboard', report, { sellers: ledgers });
  check.equal('the dashboard', report.top_sellers, { commission_owed: credit('commission_owed') });
  check.equal('the dashboard', report.balances, {
    unpaid: debit('receivable'),
    escrow: debit('escrow'),
    refunds_owed: credit('refunds_owed'),
    commission_owed: credit('commission_owed'),
    debt: credit('debt'),
  });
}

async function compareTax(check, site, { paid, debit, credit }) {
  const query = { period: site.month };
  const reports = inCurrency((await check.json(site.operator, '/admin/tax-report', query)).items);
  check.equal('the tax report', reports, { tax_owed: credit('tax_owed') });
  const rows = inCurrency(await check.csv(site.operator, '/admin/tax-report.csv', query));
  // Only its columns are read, because an invoice is issued after its month.
  await check.csv(site.operator, '/admin/invoices.csv', query);
  const totals = rows.filter(({ kind }) => kind === 'tax_owed');
  check.equal('the exported tax report', totals, { tax: credit('tax_owed') });
  for (const lines of [reports.flatMap((report) => report.lines), rows]) {
    const [commission, sales] = ['commission', 'site_sale'].map((kind) => lines.filter((line) => line.kind === kind));
    check.equal('the tax report', [...commission, ...sales], { tax: credit('tax_owed') });
    check.equal('the taxed commission', commission, { net: debit('commission') });
    check.equal('the taxed sales', sales, { net: paid - debit('refunds') - sum(sales, ({ tax }) => tax) });
  }
}

async function compareSiteStatement(check, site, ledger) {
  const { debit, credit } = ledger;
  const query = { month: site.month };
  const page = await check.json(site.operator, '/admin/statement', query);
  const summary = page.summary.find(({ sellers }) => sellers.currency === CURRENCY);
  const revenue = debit('commission', 'fees', 'adjustments') - debit('provider_fees');
  compareSummary(check, 'the site’s statement', summary.sellers, ledger);
  check.equal('the site’s statement', summary, { revenue });
  check.equal('the processor', summary.processor, { sales: debit('provider_balance'), difference: 0 });
  const rows = inCurrency(await check.csv(site.operator, '/admin/statement.csv', query));
  const ofType = (type) => rows.filter((row) => row.type === type);
  check.equal('the exported revenue', ofType('revenue'), { amount: revenue });
  for (const type of ['seller', 'all_sellers']) {
    check.equal('the site’s exported statement', ofType(type), {
      ...ledger.totals,
      opening_balance: 0,
      closing_balance: ledger.balance,
      owed: ledger.owed,
      tax_owed: credit('tax_owed'),
      provider_opening: 0,
      provider_fees: debit('provider_fees'),
      provider_closing: debit('provider_balance'),
    });
  }
}

/** Compares every figure. The site's statement needs the processor, and is left out while that is down. */
export async function compareAll(check, site, { isProcessorUp }) {
  const sellers = [site.seller, site.banned];
  const purchases = [];
  for (const seller of sellers) {
    const ledger = await readLedger(check, site, [seller]);
    const orders = await compareOrders(check, site, seller, ledger);
    purchases.push(...orders.filter(({ buyer }) => buyer.id === site.buyer.id));
    compareOrderSheet(
      check,
      await check.csv(site.operator, '/admin/orders.csv', { seller: seller.id }),
      orders,
      ledger,
    );
    await compareReceipts(check, site, orders, ledger);
    await compareStatement(check, site, seller, ledger);
    await compareBalance(check, site, seller, orders, ledger);
    await compareYear(check, site, seller, orders, ledger);
    if (seller === site.banned) continue;
    compareOrderSheet(check, await check.csv(seller, '/me/sales.csv'), orders, ledger);
    await compareAccountExport(check, seller, orders);
    await compareUnpaid(check, site, orders);
    await compareShow(check, site, orders, ledger);
  }
  await compareAccountExport(check, site.buyer, purchases);
  const ledger = await readLedger(check, site, sellers);
  await compareDashboard(check, site, sellers.length, ledger);
  await compareTax(check, site, ledger);
  if (isProcessorUp) await compareSiteStatement(check, site, ledger);
}
