/** Korean strings for checkout and order pages. */
import type { orders as english } from '../en/orders';

export const orders: Record<keyof typeof english, string> = {
  'order.title': '주문',
  'order.buyer.open': '{amount}에 낙찰되었습니다. 판매자에게 직접 송금한 뒤 여기에서 알려 주세요.',
  'order.buyer.offered': '회원님이 입찰한 최고 금액인 {amount}에 구매할 수 있습니다. 판매자에게 직접 송금한 뒤 여기에서 알려 주세요.',
  'order.buyer.held': '송금했다고 알렸습니다. 판매자가 입금을 확인한 뒤 상품을 보냅니다.',
  'order.buyer.settled': '판매자가 상품을 보냈습니다.',
  'order.buyer.free': '종료된 주문입니다.',
  'order.seller.open': '구매자의 {amount} 결제를 기다리고 있습니다.',
  'order.seller.held': '구매자가 {amount} 송금을 알렸습니다. Rushroom은 이를 확인하지 않았으니, 입금을 직접 확인한 뒤 상품을 보내세요.',
  'order.seller.settled': '입금 확인과 발송이 끝났습니다.',
  'order.seller.free': '구매자가 구매하지 않습니다.',
  'order.due': '{when}까지.',
  'order.pay': '{amount} 송금 알리기',
  'order.decline': '구매하지 않기',
  'order.declineAsk': '구매를 포기할까요? 다른 분에게 기회가 넘어가며 되돌릴 수 없습니다.',
  'order.setDue': '{n}시간 안에 결제 요청하기',
  'order.settle': '입금 확인 및 발송 완료',
  'order.release': '판매 취소하기',
  'order.releaseAsk': '판매를 취소할까요? 받은 돈은 직접 환불해야 하며 되돌릴 수 없습니다.',
  'order.back': '돌아가기',
  'order.offer': '다음 입찰자에게 제안하기',
  'order.end': '더 기다리지 않기',
  'order.endAsk': '주문을 끝낼까요? 구매자가 더 이상 결제할 수 없으며 되돌릴 수 없습니다.',
  'order.nobody': '제안할 입찰자가 더 없습니다. 경매를 다시 열 수 있습니다.',
};
