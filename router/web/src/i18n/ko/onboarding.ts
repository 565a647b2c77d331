/** The hosted documents, consent to them, and the application to sell. */
import type { onboarding as english } from '../en/onboarding';

export const onboarding: Record<keyof typeof english, string> = {
  'namePrompt.title': '어떻게 불러 드릴까요?',
  'namePrompt.text': '다른 사람에게 보이는 이름: {name}',
  'namePrompt.pick': '닉네임 정하기',
  'namePrompt.keep': '그대로 쓰기',
  'banned.title': '이용이 정지된 계정이에요',
  'banned.text':
    '입찰, 판매, 채팅을 할 수 없어요. 내 데이터를 다운로드하거나 탈퇴할 수는 있어요. 탈퇴해도 이용 정지는 풀리지 않아요.',
  'banned.reason': '사유: {reason}',
  'banned.erased': '탈퇴가 완료됐어요. 이용 정지는 유지돼요.',
  'banned.eraseRefused': '끝나지 않은 경매나 주문, 정산이 있어 아직 탈퇴할 수 없어요. 운영자에게 문의해 주세요.',

  'legal.published': '{date} 게시',
  'legal.outdated': '현재 적용되지 않는 이전 버전이에요.',
  'legal.none': '아직 게시되지 않은 문서예요.',
  'legal.current': '현재 버전 보기',
  'consent.title': '약관 동의',
  'consent.text': '{site}{을/를} 이용하려면 아래 내용을 확인하고 동의해 주세요.',
  'consent.terms': '이용약관에 동의해요 (필수)',
  'consent.privacy': '개인정보 처리방침에 동의해요 (필수)',
  'consent.read': '보기',
  'consent.read.terms': '새 탭에서 이용약관 보기',
  'consent.read.privacy': '새 탭에서 개인정보 처리방침 보기',
  'consent.accept': '동의하고 계속',
  'apply.title': '{site} 판매자 신청',
  'apply.intro': '모든 판매자는 심사를 거쳐요. 승인되면 상품을 등록하고 방송할 수 있어요.',
  'apply.pending': '판매자 신청을 심사하고 있어요',
  'apply.sent': '{when}에 신청했어요. 승인되면 여기에서 스튜디오가 열려요.',
  'apply.rejected': '판매가 승인되지 않았어요. 다시 신청할 수 있어요.',
  'apply.message': '어떤 상품을 판매하실 건가요?',
  'apply.hint': '판매 경험을 적고, 운영 중인 상점이 있다면 링크도 알려 주세요.',
  'apply.send': '신청하기',
  'apply.update': '신청 내용 수정',
};
