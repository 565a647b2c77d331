/** Korean strings for a queued lot's sheet and its pre-bid. */
import type { prebid as english } from '../en/prebid';

export const prebid: Record<keyof typeof english, string> = {
  'lot.ahead.one': '앞에 {n}개 대기 중',
  'lot.ahead.other': '앞에 {n}개 대기 중',
  'lot.loadFailed': '상품을 불러오지 못했어요.',
  'prebid.how':
    '경매가 시작되면 필요한 만큼만 대신 입찰해요. 한도는 나만 볼 수 있고, 시작 전에는 바꾸거나 취소할 수 있어요. ' +
    '사전 입찰 후에는 배송비가 오르지 않아요.',
  'prebid.amount': '입찰 한도',
  'prebid.place': '사전 입찰하기',
  'prebid.placeAmount': '{amount}까지 사전 입찰',
  'prebid.change': '사전 입찰 변경',
  'prebid.changeAmount': '{amount}{으로/로} 변경',
  'prebid.withdraw': '입찰 취소',
  'prebid.loadFailed': '사전 입찰 내역을 확인하지 못했어요.',
  'prebid.belowBuyNow': '즉시 구매가 {amount}보다 낮은 금액을 입력해 주세요.',
  'prebid.confirmTitle': '{amount}까지 사전 입찰할까요?',
  'prebid.confirmText': '시작가 {least}의 {times}배예요. 경매가 시작되면 취소할 수 없어요.',
  'prebid.refused.stale': '판매자가 상품 정보를 수정했어요. 확인하고 다시 입찰해 주세요.',
  'prebid.refused.wrong_phase': '이미 경매가 시작됐어요. 라이브에서 입찰해 주세요.',
  'prebid.refused.not_open': '대기 목록에서 빠진 상품이에요.',
  'prebid.refused.approval': '판매자의 승인이 필요한 상품이에요. 경매가 시작되면 승인을 요청할 수 있어요.',
  'prebid.refused.rate': '지금은 사전 입찰을 더 받을 수 없어요. 경매가 시작되면 입찰해 주세요.',
};
