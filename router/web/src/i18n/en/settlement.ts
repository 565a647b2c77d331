/** English strings for a paid order's deadlines and transfers, and an operator's actions on them. */
export const settlement = {
  'deadline.buyer.ship': 'If it hasn’t shipped by {when}, you can cancel for a full refund.',
  'deadline.buyer.late': 'It was due to ship by {when}. You can keep waiting, or cancel for a full refund.',
  'deadline.buyer.complete':
    'It will count as delivered on {when}. If it hasn’t arrived, report a problem before then.',
  'deadline.seller.ship': 'Ship by {when}. After that, the buyer can cancel for a full refund.',
  'deadline.seller.late': 'It was due to ship by {when}. The buyer can now cancel for a full refund.',
  'deadline.seller.complete': 'It will count as delivered on {when}, unless the buyer reports a problem.',

  'paymentHold.buyer.seller_account':
    'The seller can’t receive payments yet, so you haven’t been charged. Payment resumes once they can. You can also cancel without a penalty.',
  'paymentHold.seller.seller_account': 'The buyer isn’t charged until the payout account is ready.',
  'paymentHold.buyer.earlier_charge':
    'You’ve already been charged for this item. Don’t pay again: our staff will check that payment.',
  'paymentHold.seller.earlier_charge':
    'The buyer was already charged for this item, and our staff must check that payment. Don’t ship yet.',
  'paymentHold.ends': 'If it’s still on hold on {when}, the order is canceled.',

  'chargeback.buyer.open': 'You’ve disputed this charge with your bank, which will decide on it.',
  'chargeback.buyer.won': 'Your bank has closed the dispute. The charge stands.',
  'chargeback.buyer.lost': 'Your bank has returned the disputed amount to you.',
  'chargeback.seller.open':
    'The buyer has disputed this charge with their bank. The disputed amount is withheld from the seller until the bank decides.',
  'chargeback.seller.won': 'The bank has rejected the buyer’s chargeback. The payment stands.',
  'chargeback.seller.lost': 'The bank has returned the disputed amount to the buyer, at the seller’s cost.',
  'chargeback.buyer.inquiry': 'Your bank has asked about this charge.',
  'chargeback.seller.inquiry':
    'The buyer’s bank has asked about this charge. A full refund now avoids a chargeback and its fee.',
  'payout.title': 'Payout',
  'payout.lot': 'For “{title}”. Each item has its own payout.',
  'payout.status.awaiting_delivery': 'After delivery',
  'payout.status.scheduled': 'Scheduled',
  'payout.status.needs_account': 'Account needed',
  'payout.status.held': 'On hold',
  'payout.status.processing': 'Processing',
  'payout.status.paid': 'Paid out',
  'payout.text.awaiting_delivery': 'The money is held until the order has been delivered.',
  'payout.text.scheduled': 'Due {when}.',
  'payout.text.needs_account': 'It will be sent once the payout account is ready.',
  'payout.text.held': 'It’s on hold for now.',
  'payout.text.processing': 'It’s on its way to the payout account.',
  'payout.text.paid': 'Paid after commission, fees and refunds.',
  'payout.hold.dispute': 'It’s held until the dispute has been decided.',
  'payout.hold.banned': 'It’s held because the seller’s account is banned.',
  'payout.hold.staff': 'Our staff put this seller’s payouts on hold.',
  'payout.hold.unconfirmed': 'Nothing was shipped, so the buyer or our staff must confirm the delivery.',
  'payout.hold.refused': 'The payment processor refused it. It will be tried again, so check the payout account.',
  'payout.debtRepaid': '{amount} of it went toward what the seller owed.',
  'payout.processingFee': 'Processing fee: {amount}, paid by the seller.',
  'payout.unpaidShipping': '{amount} of this package’s shipping is unpaid, because another item in it was canceled.',
  'payout.viewBalance': 'View the seller’s balance',

  'transfer.title': 'Transfers',
  'transfer.payment': 'Payment ID',
  'transfer.kind.payout': 'Payout',
  'transfer.kind.refund': 'Refund',
  'transfer.kind.reversal': 'Payout reversal',
  'transfer.kind.repayment': 'Debt repayment',
  'transfer.kind.void': 'Hold release',
  'transfer.status.pending': 'Processing',
  'transfer.status.needs_funds': 'Waiting for funds',
  'transfer.status.refused': 'Refused',
  'transfer.status.failed': 'Failed',
  'transfer.status.done': 'Done',
  'transfer.status.by_hand': 'Paid another way',
  'stuck.buyer.needs_funds':
    'Your refund is delayed while we recover the money from the seller. You’re still owed all of it.',
  'stuck.seller.needs_funds':
    'The payout couldn’t be taken back, so you owe it. The buyer is refunded once that’s repaid, or when our staff advances it.',
  'stuck.operator.needs_funds':
    'The payout couldn’t be taken back. The refund waits until the seller repays it, unless you advance it.',
  'stuck.buyer.refused':
    'The refund couldn’t be sent to your card. You’re still owed it, and our staff will arrange it.',
  'stuck.seller.refused': 'The refund didn’t reach the buyer. Our staff will arrange it, so don’t send it yourself.',
  'stuck.operator.refused':
    'The refund didn’t reach the buyer. Retry it, or mark it as refunded and pay them another way.',

  'order.action.advance_refund': 'Advance the refund',
  'order.ask.advance_refund': 'Refund {amount} with the site’s money?',
  'order.warn.advance_refund':
    'The seller still owes it, and may never repay it. Check that the buyer isn’t working with the seller.',
  'order.action.confirm_payout': 'Mark as paid out',
  'order.ask.confirm_payout': 'Pay the seller {amount} yourself?',
  'order.warn.confirm_payout':
    'The payment processor will no longer send it. Confirm first, and then pay the seller another way.',
  'order.action.refund_by_hand': 'Mark as refunded',
  'order.ask.refund_by_hand': 'Pay the buyer {amount} yourself?',
  'order.warn.refund_by_hand':
    'The payment processor will no longer send it. Confirm first, and then pay the buyer outside the processor.',
  'order.action.retry_transfers': 'Retry transfers',
  'order.ask.retry_transfers': 'Retry the failed transfers?',
  'order.warn.retry_transfers': 'Don’t retry one that you’ve already paid another way.',
  'order.warn.cancel_unshipped':
    'You’re owed {amount} back, and the seller won’t ship “{title}”. This can’t be undone.',
  'order.warn.release_payout': 'The seller is paid without any waiting period, unless their payouts are on hold.',
  'combine.others.one': 'You won {n} more lot in this show.',
  'combine.others.other': 'You won {n} more lots in this show.',
  'combine.action': 'Pay for all at once',
  'photos.add': 'Add photos',
  'photos.numbered': 'Photo {n}',
  'photos.remove': 'Remove photo {n}',
  'photos.private': 'Only the buyer, the seller and the site’s staff can see them.',
  'photos.tooMany': 'A message can have up to {n} photos.',
  'photos.unreadable': 'Couldn’t read {name}. Try a JPEG or PNG file.',
  'photos.full': 'You can send up to 12 photos about an order.',
  'photos.caption': 'Photos attached',
} as const;
