/** English strings for a queued lot's sheet and its pre-bid. */
export const prebid = {
  'lot.ahead.one': '{n} lot ahead',
  'lot.ahead.other': '{n} lots ahead',
  'lot.loadFailed': 'Couldn’t load this lot.',
  'prebid.how':
    'When the lot opens, we bid for you, only as much as needed. Your max stays private, ' +
    'and you can change or withdraw it until then. Shipping can’t go up after you pre-bid.',
  'prebid.amount': 'Your max bid',
  'prebid.place': 'Place pre-bid',
  'prebid.placeAmount': 'Pre-bid up to {amount}',
  'prebid.change': 'Change pre-bid',
  'prebid.changeAmount': 'Change to {amount}',
  'prebid.withdraw': 'Withdraw',
  'prebid.loadFailed': 'Couldn’t check whether you have a pre-bid on this lot.',
  'prebid.belowBuyNow': 'A pre-bid must be below the buy-now price of {amount}.',
  'prebid.confirmTitle': 'Pre-bid up to {amount}?',
  'prebid.confirmText': 'That’s {times} times the starting bid of {least}. It can’t be withdrawn once the lot opens.',
  'prebid.refused.stale': 'The seller has edited this lot. Review it and try again.',
  'prebid.refused.wrong_phase': 'This lot has already opened. Bid on it live.',
  'prebid.refused.not_open': 'This lot is no longer in the queue.',
  'prebid.refused.approval': 'This lot needs the seller’s approval. You can ask for it once the lot opens.',
  'prebid.refused.rate': 'This lot can’t take another pre-bid right now. You can still bid when it opens.',
} as const;
