/** Korean strings about orders that a room or a studio needs from the start. */
import type { ordercard as english } from '../en/ordercard';

export const ordercard: Record<keyof typeof english, string> = {
  'checkout.title': '주문서',
  'order.title': '주문 상세',
  'order.due': '결제 기한은 {when}까지예요.',
  'order.view': '주문 보기',
  'order.manage': '주문 관리',
  'order.back': '돌아가기',
  'order.next.pay': '결제하기',
  'order.card.unpaid': '{amount} 결제 대기 중이에요.',
  'order.card.offered': '차순위 구매 기회예요. {amount}에 구매할 수 있어요.',
  'order.card.paid': '주문이 진행 중이에요.',
  'order.card.delivered': '거래가 완료됐어요.',
  'order.card.canceled': '주문이 취소됐어요.',
  'order.action.checkout': '주문하기',
  'order.action.cancel': '주문 취소',
  'order.action.decline': '제안 거절',
  'order.ask.cancel': '주문을 취소할까요?',
  'order.ask.decline': '구매 제안을 거절할까요?',
  'order.warn.decline': '상품이 다른 입찰자에게 넘어갈 수 있으며 되돌릴 수 없어요.',
  'notice.message': '‘{title}’ 주문에 새 메시지가 왔어요',
  'rating.average': '5점 만점에 {average}점, 평가 {n}개',
  'rating.sold': '판매 {n}건',
};
