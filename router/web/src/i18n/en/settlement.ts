/** English strings for a paid order's deadlines and transfers, and an operator's actions on them. */
export const settlement = {
  'deadline.buyer.ship': 'If it hasn’t shipped by {when}, you can cancel for a full refund.',
  'deadline.buyer.late': 'It was due to ship by {when}. You can keep waiting, or cancel for a full refund.',
  'deadline.buyer.complete':
    'It will count as delivered on {when}. If it hasn’t arrived, report a problem before then.',
  'deadline.seller.ship': 'Ship by {when}. After that, the buyer can cancel for a full refund.',
  'deadline.seller.late': 'It was due to ship by {when}. The buyer can now cancel for a full refund.',
  'deadline.seller.complete': 'It will count as delivered on {when}, unless the buyer reports a problem.',
  'deadline.buyer.abandon': 'The seller may not ship this order. You can cancel now for a full refund.',
  'deadline.refund': 'The refund will be sent by {when} at the latest.',

  'paymentHold.buyer.seller_account':
    'The seller can’t receive payments yet, so you haven’t been charged. Payment resumes once they can. You can also cancel without a penalty.',
  'paymentHold.seller.seller_account': 'The buyer isn’t charged until the payout account is ready.',
  'paymentHold.buyer.earlier_charge':
    'You’ve already been charged for this item. Don’t pay again: our staff will check that payment.',
  'paymentHold.seller.earlier_charge':
    'The buyer was already charged for this item, and our staff must check that payment. Don’t ship yet.',
  'paymentHold.buyer.seller_limit':
    'Our staff must review the seller’s sales limit, so you haven’t been charged. Payment resumes once they approve. There’s no penalty for you if they don’t.',
  'paymentHold.seller.seller_limit':
    'This sale is over the seller’s limit. The buyer is charged once our staff raises it. Don’t ship yet.',
  'paymentHold.buyer.buyer_limit':
    'This order is over your purchase limit, so you haven’t been charged, and bidding is restricted until our staff raises it. Waiting has no penalty, but canceling counts as an unpaid win.',
  'paymentHold.seller.buyer_limit':
    'This sale is over the buyer’s limit. They’re charged once our staff raises it. Don’t ship yet.',
  'paymentHold.review': 'Review limit',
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
  'payout.lot': 'For “{title}”. Each item is counted separately.',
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
  'payout.hold.dispute': 'It’s held until the dispute or the return has ended.',
  'payout.hold.banned': 'It’s held because the seller’s account is banned.',
  'payout.hold.staff': 'Our staff put this seller’s payouts on hold.',
  'payout.hold.unconfirmed': 'Nothing was shipped, so the buyer or our staff must confirm the delivery.',
  'payout.hold.refused': 'The payment processor refused it. It will be tried again, so check the payout account.',
  'payout.wait.period': 'It becomes available on {when}, and goes out with the next payout.',
  'payout.wait.next_batch': 'It goes out with the next payout, due {when}.',
  'payout.wait.reserve': 'It’s kept in the reserve until {when}.',
  'payout.wait.review': 'It’s over the seller’s limit, and waits until our staff raises that or earlier sales settle.',
  'payout.wait.returned': 'An earlier payout failed or was reversed. Our staff must release the next one.',
  'payout.reserve': '{amount} of it will be kept as a reserve for refunds and chargebacks, and paid later.',
  'payout.reserveUntil': '{amount} of it is kept as a reserve until {when}, and paid after that.',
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
  'transfer.status.accepted': 'Waiting at the processor',
  'transfer.status.needs_funds': 'Waiting for funds',
  'transfer.status.refused': 'Refused',
  'transfer.status.failed': 'Failed',
  'transfer.status.done': 'Done',
  'transfer.status.by_hand': 'Paid another way',
  'stuck.buyer.needs_funds':
    'Your refund is delayed while we recover the money from the seller. You’re still owed all of it.',
  'stuck.seller.needs_funds':
    'Your balance doesn’t cover this refund, so you owe the rest. The buyer is refunded once you pay it, or when the site advances it.',
  'stuck.operator.needs_funds': 'The refund waits for the seller’s money. You can advance it now.',
  'stuck.buyer.refused':
    'The refund couldn’t be sent to your card. You’re still owed it, and our staff will arrange it.',
  'stuck.seller.refused': 'The refund didn’t reach the buyer. Our staff will arrange it, so don’t send it yourself.',
  'stuck.operator.refused':
    'The refund didn’t reach the buyer. Retry it, or mark it as refunded and pay them another way.',
  'stuck.buyer.accepted':
    'Our payment processor has accepted your refund but hasn’t sent it yet. You don’t need to do anything.',
  'stuck.seller.accepted':
    'The payment processor has accepted the refund but hasn’t sent it yet. Don’t send it yourself.',
  'stuck.operator.accepted':
    'The refund is pending at the processor, usually because the site’s balance there is too low. Add funds, and don’t pay the buyer another way.',
  'stuck.payDebt': 'Pay now',

  'bankCase.title': 'Dispute at the bank',
  'bankCase.status.open': 'Open',
  'bankCase.status.won': 'Payment stands',
  'bankCase.status.lost': 'Payment reversed',
  'bankCase.reason': 'Reason',
  'bankCase.reason.general': 'No reason given',
  'bankCase.reason.fraudulent': 'The cardholder says they didn’t authorize it',
  'bankCase.reason.unrecognized': 'The cardholder doesn’t recognize it',
  'bankCase.reason.duplicate': 'Charged twice',
  'bankCase.reason.product_not_received': 'Item not received',
  'bankCase.reason.product_unacceptable': 'Item damaged or not as described',
  'bankCase.reason.credit_not_processed': 'Refund not received',
  'bankCase.deadline': 'Bank’s deadline',
  'bankCase.submission':
    'The seller’s statement is due by {when}. We then send it to the bank with the bids, tracking and messages.',
  'bankCase.submitted': 'The evidence has been sent to the bank, and can’t be changed.',
  'bankCase.statement': 'Seller’s statement',
  'bankCase.hint': 'Say what you sent and how you know it arrived, in up to 4,000 characters.',
  'bankCase.save': 'Save statement',
  'bankCase.tooLate': 'Your changes weren’t saved, because it’s too late to add to the evidence.',

  'order.seller.negotiable':
    'You can settle it yourself: refund it in full, or offer a partial refund. Otherwise our staff decides.',
  'order.action.offer_refund': 'Offer a partial refund',
  'refundOffer.ask': 'Offer to refund {amount}?',
  'refundOffer.warn.provider':
    'If the buyer accepts, it comes out of your earnings and the dispute ends. It replaces any earlier offer.',
  'refundOffer.warn.direct':
    'You must send the money yourself. The dispute ends when the buyer accepts. It replaces any earlier offer.',
  'refundOffer.confirm': 'Offer {amount}',
  'refundOffer.done': 'Refund of {amount} offered.',
  'refundOffer.buyer': 'The seller offers to refund {amount} to settle this. You keep the item.',
  'refundOffer.seller': 'A refund of {amount} was offered. The buyer hasn’t answered yet.',
  'order.action.accept_refund': 'Accept refund',
  'order.ask.accept_refund': 'Accept a refund of {amount}?',
  'order.warn.accept_refund': 'It goes back to your card, and the dispute ends. This can’t be undone.',
  'order.warn.accept_direct_refund':
    'This only records the refund, and ends the dispute. Accept once the seller’s money has arrived.',
  'order.action.decline_refund': 'Decline refund',
  'order.ask.decline_refund': 'Decline the refund of {amount}?',
  'order.warn.decline_refund': 'The dispute stays open, for another offer or our staff’s decision.',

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
  'order.warn.start_withdrawal': 'The withdrawal period counts from the delivery.',
  'order.warn.staff_delivery':
    'This skips the extra wait for a new seller or an unconfirmed delivery. Holds and the site’s payout schedule still apply.',
  'order.action.release_payout': 'Release payout',
  'order.ask.release_payout': 'Pay the seller during the bank’s inquiry?',
  'order.warn.release_payout':
    'If the inquiry becomes a chargeback after the payout, the seller owes the money and may never repay it.',
  'combine.others.one': 'You won {n} more lot in this show.',
  'combine.others.other': 'You won {n} more lots in this show.',
  'combine.action': 'Pay for all at once',
  'photos.add': 'Add photos',
  'photos.remove': 'Remove photo {n}',
  'photos.private': 'Only the buyer, the seller and the site’s staff can see them.',
  'photos.tooMany': 'A message can have up to {n} photos.',
  'photos.unreadable': 'Couldn’t read {name}. Try a JPEG or PNG file.',
  'photos.full': 'You can send up to 12 photos about an order.',
  'photos.caption': 'Photos attached',
} as const;
