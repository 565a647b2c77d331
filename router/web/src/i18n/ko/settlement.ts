/** Korean strings for a paid order's deadlines and transfers, and an operator's actions on them. */
import type { settlement as english } from '../en/settlement';

export const settlement: Record<keyof typeof english, string> = {
  'deadline.buyer.ship': '{when}까지 발송되지 않으면 주문을 취소하고 전액 환불받을 수 있어요.',
  'deadline.buyer.late': '발송 기한({when})이 지났어요. 더 기다리거나, 주문을 취소하고 전액 환불받을 수 있어요.',
  'deadline.buyer.complete': '{when}에 자동으로 배송 완료 처리돼요. 상품을 받지 못했다면 그 전에 문제를 신고해 주세요.',
  'deadline.seller.ship': '{when}까지 발송해 주세요. 그 후에는 구매자가 주문을 취소하고 전액 환불받을 수 있어요.',
  'deadline.seller.late': '발송 기한({when})이 지났어요. 구매자가 주문을 취소하고 전액 환불받을 수 있어요.',
  'deadline.seller.complete': '구매자가 문제를 신고하지 않으면 {when}에 자동으로 배송 완료 처리돼요.',

  'paymentHold.buyer.seller_account':
    '판매자가 아직 대금을 받을 수 없어 결제되지 않았어요. 준비가 끝나면 결제가 진행돼요. 불이익 없이 취소할 수도 있어요.',
  'paymentHold.seller.seller_account': '정산 계좌 등록이 끝나야 구매자의 결제가 진행돼요.',
  'paymentHold.buyer.earlier_charge':
    '이 상품은 이미 결제된 내역이 있어요. 운영자가 확인할 때까지 다시 결제하지 마세요.',
  'paymentHold.seller.earlier_charge': '이미 결제된 내역이 있어 운영자의 확인이 필요해요. 아직 발송하지 마세요.',
  'paymentHold.ends': '{when}까지 해결되지 않으면 주문이 취소돼요.',

  'chargeback.buyer.open': '카드사에 이의 제기가 접수됐어요. 결과는 카드사가 결정해요.',
  'chargeback.buyer.won': '카드사 이의 제기가 종료되어 결제가 유지돼요.',
  'chargeback.buyer.lost': '카드사가 이의 제기 금액을 돌려줬어요.',
  'chargeback.seller.open':
    '구매자가 카드사에 이의를 제기했어요. 카드사가 결정할 때까지 해당 금액이 정산에서 보류돼요.',
  'chargeback.seller.won': '카드사가 구매자의 이의 제기를 받아들이지 않아 결제가 유지돼요.',
  'chargeback.seller.lost': '카드사가 이의 제기 금액을 구매자에게 돌려줬어요. 이 금액은 판매자가 부담해요.',
  'chargeback.buyer.inquiry': '카드사가 이 결제에 대해 확인을 요청했어요.',
  'chargeback.seller.inquiry':
    '구매자의 카드사가 이 결제에 대해 확인을 요청했어요. 지금 전액 환불하면 이의 제기와 그 수수료를 피할 수 있어요.',
  'payout.title': '정산',
  'payout.lot': '‘{title}’ 정산 금액이에요. 상품마다 따로 정산돼요.',
  'payout.status.awaiting_delivery': '배송 완료 후',
  'payout.status.scheduled': '예정',
  'payout.status.needs_account': '계좌 등록 필요',
  'payout.status.held': '보류',
  'payout.status.processing': '처리 중',
  'payout.status.paid': '완료',
  'payout.text.awaiting_delivery': '배송이 완료될 때까지 결제 금액을 보관해요.',
  'payout.text.scheduled': '{when}에 정산돼요.',
  'payout.text.needs_account': '정산 계좌 등록이 끝나면 보내 드려요.',
  'payout.text.held': '지금은 정산이 보류됐어요.',
  'payout.text.processing': '정산 계좌로 보내고 있어요.',
  'payout.text.paid': '수수료와 환불액을 빼고 정산했어요.',
  'payout.hold.dispute': '분쟁이 끝날 때까지 보류돼요.',
  'payout.hold.banned': '판매자 계정의 이용이 정지되어 보류됐어요.',
  'payout.hold.staff': '운영자가 이 판매자의 정산을 보류했어요.',
  'payout.hold.unconfirmed': '발송 내역이 없어 구매자나 운영자가 수령을 확인해야 해요.',
  'payout.hold.refused': '결제 대행사가 지급을 거절했어요. 다시 시도할 예정이니 정산 계좌를 확인해 주세요.',
  'payout.debtRepaid': '이 중 {amount}{은/는} 미납금 상환에 쓰였어요.',
  'payout.processingFee': '결제 수수료 {amount}{은/는} 판매자가 부담해요.',
  'payout.unpaidShipping': '함께 배송할 상품이 취소되어 배송비 중 {amount}{이/가} 결제되지 않았어요.',
  'payout.viewBalance': '판매자 잔액 보기',

  'transfer.title': '입출금 내역',
  'transfer.payment': '결제 ID',
  'transfer.kind.payout': '정산',
  'transfer.kind.refund': '환불',
  'transfer.kind.reversal': '정산 금액 회수',
  'transfer.kind.repayment': '미납금 상환',
  'transfer.kind.void': '결제 승인 취소',
  'transfer.status.pending': '처리 중',
  'transfer.status.needs_funds': '자금 대기',
  'transfer.status.refused': '거절됨',
  'transfer.status.failed': '실패',
  'transfer.status.done': '완료',
  'transfer.status.by_hand': '별도 지급',
  'stuck.buyer.needs_funds': '판매자에게서 대금을 회수하느라 환불이 늦어지고 있어요. 환불 금액은 그대로 유지돼요.',
  'stuck.seller.needs_funds':
    '정산 금액을 회수하지 못해 미납금이 생겼어요. 미납금을 갚거나 운영자가 먼저 지급하면 구매자에게 환불돼요.',
  'stuck.operator.needs_funds':
    '정산 금액을 회수하지 못했어요. 먼저 지급하지 않으면 판매자가 갚을 때까지 환불이 보류돼요.',
  'stuck.buyer.refused': '카드로 환불하지 못했어요. 운영자가 확인한 뒤 환불해 드려요.',
  'stuck.seller.refused': '구매자에게 환불되지 않았어요. 운영자가 처리하니 직접 송금하지 마세요.',
  'stuck.operator.refused':
    '구매자에게 환불되지 않았어요. 다시 시도하거나, 환불 완료로 표시한 뒤 다른 방법으로 지급해 주세요.',

  'order.action.advance_refund': '환불금 먼저 지급',
  'order.ask.advance_refund': '사이트 자금으로 {amount}{을/를} 환불할까요?',
  'order.warn.advance_refund':
    '판매자의 미납금으로 남지만 돌려받지 못할 수 있어요. 구매자가 판매자와 공모하지 않았는지 확인해 주세요.',
  'order.action.confirm_payout': '정산 완료로 표시',
  'order.ask.confirm_payout': '판매자에게 {amount}{을/를} 직접 지급할까요?',
  'order.warn.confirm_payout':
    '결제 대행사는 더 이상 이 금액을 지급하지 않아요. 먼저 완료로 표시한 뒤 다른 방법으로 지급해 주세요.',
  'order.action.refund_by_hand': '환불 완료로 표시',
  'order.ask.refund_by_hand': '구매자에게 {amount}{을/를} 직접 지급할까요?',
  'order.warn.refund_by_hand':
    '결제 대행사는 더 이상 이 금액을 환불하지 않아요. 먼저 완료로 표시한 뒤 다른 방법으로 지급해 주세요.',
  'order.action.retry_transfers': '입출금 다시 시도',
  'order.ask.retry_transfers': '실패한 입출금을 다시 시도할까요?',
  'order.warn.retry_transfers': '이미 다른 방법으로 지급했다면 다시 시도하지 마세요.',
  'order.warn.cancel_unshipped': '{amount}{을/를} 환불받게 되고 ‘{title}’{은/는} 발송되지 않아요. 되돌릴 수 없어요.',
  'order.warn.release_payout': '정산이 보류된 판매자가 아니라면 대기 기간 없이 정산돼요.',
};
