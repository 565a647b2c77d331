// The integers of the API and the columns of the exports that are not compared with the ledger, by their reason.

const fields = (owner, names) => names.split(' ').map((name) => `${owner}.${name}`);

const SELLER_REPORT_TEXT =
  'year seller reportable verified kind legal_name address country register_number vat_number tax_number ' +
  'tax_country birth_date bank_account currency quarter';

export const EXEMPT = {
  'an identifier, a position, a rate or a time': [
    ...['BilledLot', 'NextOffer', 'Order', 'OrderDetails', 'OrderLabel', 'OrderLink'].map((name) => `${name}.offer`),
    ...['ParcelLot', 'RecapLot', 'ReportedPayment', 'SaleRecord'].map((name) => `${name}.offer`),
    ...['OrderDetails', 'OrderLot', 'ParcelLot'].map((name) => `${name}.lot_number`),
    ...['BilledLot', 'OrderProgress', 'SaleTerms'].map((name) => `${name}.withdrawal_days`),
    ...['InboxItem', 'Lot', 'OrderMessage'].map((name) => `${name}.number`),
    ...fields('Auction', 'ct ends_at now rules seq shard version'),
    'OrderTax.rate_ppm',
    'PendingCredit.id',
    'SellerQuarter.quarter',
    'StatementPeriod.utc_offset_minutes',
    'TaxLine.rate_ppm',
  ],
  'it counts something other than sales': [
    ...fields('AfterSale', 'message_count unread_count'),
    ...fields('AuctionCard', 'bids viewers'),
    ...fields('ReconciliationPage', 'charges ledgers payments'),
    'Auction.bids',
    'InboxItem.more_lots',
    'Order.next',
    'OrderPage.runners_up',
    'OrderRating.stars',
    'SellerReputation.rating_count',
  ],
  'a setting, or a term of a sale': [
    ...['ShippingArea', 'ShippingRate', 'ShippingZone'].flatMap((name) => fields(name, 'fee additional_fee')),
    ...fields('SaleTerms', 'shipping_fee additional_shipping_fee commission_bps commission_tax_ppm min_commission'),
    ...fields('SaleTerms', 'processing_bps processing_fixed'),
    ...fields('SiteCurrencyFees', 'max_shipping min_commission processing_fixed'),
    ...fields('Exposure', 'limit charge_limit'),
    ...fields('PriceLimits', 'minimum maximum'),
    'PaymentSettings.commission_bps',
    'PayoutSchedule.reserve_bps',
    'RevenueThreshold.amount',
  ],
  'the terms or the result of an auction, which nothing that happens to its order changes': [
    ...fields('Auction', 'buy_now least min_next_bid new_bidder_limit price start_price'),
    ...fields('AuctionCard', 'price start_price'),
    ...fields('Lot', 'buy_now price start_price'),
    'Order.amount',
    'QueuedLotCard.start_price',
    'Sale.price',
  ],
  'an offer, a claim or an estimate, which is not booked': [
    ...fields('Exposure', 'amount settled_volume'),
    ...fields('OrderProgress', 'refund_offer unpaid_shipping'),
    'NextOffer.amount',
    'PendingCredit.amount',
    'ReportedPayment.amount',
    'WithdrawableLot.refund',
    'WithdrawalQuote.refund',
  ],
  'the amount of one event at its time, which later events do not change': ['InboxItem.amount', 'OrderEvent.amount'],
  'the processor’s own records, which `ProcessorSummary.difference` compares with the ledger': [
    ...fields('ProcessorSummary', 'opening_balance bank_payouts other closing_balance'),
    'ProcessorActivity.amount',
  ],
  'it needs a site that pays by bank file: see router-books/tests/bank': [
    ...fields('BankFileSummary', 'amount failed open paid transfers'),
    ...fields('WaitingTransfers', 'amount transfers'),
    'BankTransfer.amount',
    '/admin/bank-files/{id}/transfers.csv',
  ],
  'it needs a month that has ended: see router-books/tests/tax.rs': [
    ...fields('CommissionInvoice', 'net tax total'),
    ...fields('/admin/invoices.csv', 'net tax'),
  ],
  'it needs a debt: see router-orders/tests/payments': ['OrderPayout.debt_repaid'],
  'a list of addresses, without amounts': ['/me/parcels.xlsx'],
  'a column of text': [
    ...fields('/me/sales.csv', 'order_number date status state title buyer currency auction combined_with lot'),
    ...fields('/me/sales.csv', 'recipient phone country postal_code region city address_line1 address_line2'),
    ...fields('/me/sales.csv', 'delivery_note payment_note carrier tracking_number payout_status'),
    ...fields('/admin/orders.csv', 'order_number date state title seller buyer currency auction seller_id buyer_id'),
    ...fields('/admin/orders.csv', 'paid_at delivered_at payout_status payout_requested_at held_by'),
    ...fields('/admin/orders.csv', 'charge_id transfer_ids refund_ids'),
    ...fields('/statement.csv', 'date type currency order_number title reason references'),
    ...fields('/admin/statement.csv', 'type currency name id source date'),
    ...fields('/admin/tax-report.csv', 'period jurisdiction currency kind rate_percent'),
    ...fields('/admin/invoices.csv', 'issued_on number month seller currency kind rate_percent'),
    ...fields('/admin/invoices.csv', 'legal_name address country register_number vat_number'),
    ...fields('/admin/seller-report.csv', SELLER_REPORT_TEXT),
    ...fields('/seller-report.csv', SELLER_REPORT_TEXT),
  ],
};
