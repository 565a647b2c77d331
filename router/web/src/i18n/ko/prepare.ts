/** Korean strings for preparing a show. */
import type { prepare as en } from '../en/prepare';

export const prepare: Record<keyof typeof en, string> = {
  'prepare.title': '라이브 준비',
  'prepare.openStudio': '방송 화면 열기',
  'prepare.unscheduled': '시작 시간이 없어 아직 홈에 표시되지 않아요',
  'prepare.category': '카테고리',
  'prepare.noCategory': '선택 안 함',
  'prepare.coverText': '홈과 공유 링크에 표시돼요. 세로 사진이 가장 잘 어울려요.',
  'prepare.setup': '배송과 결제',
  'prepare.importFile': 'CSV·엑셀 불러오기',
  'prepare.fromPhotos': '사진마다 상품 만들기',
  'prepare.template': '엑셀 양식 받기',
  'prepare.uploading.one': '사진 {n}장을 올리는 중이에요. 탭을 닫지 마세요.',
  'prepare.uploading.other': '사진 {n}장을 올리는 중이에요. 탭을 닫지 마세요.',
  'prepare.quantity': '수량',
  'prepare.quantityHint': '하나씩 #1, #2처럼 번호를 붙여 따로 경매해요.',
  'prepare.quantityError': '1에서 100 사이로 입력해 주세요. 상품명에 번호를 붙일 자리도 있어야 해요.',
  'prepare.addAnother': '저장하고 계속 추가',
  'prepare.added': '‘{title}’{을/를} 추가했어요',
  'prepare.addedEarlier.one':
    '‘{title}’{은/는} 수정 전 내용으로 이미 추가됐어요. 목록에서 수정해 주세요. 한 번 더 누르면 새 상품으로 추가돼요.',
  'prepare.addedEarlier.other':
    '‘{title}’ {n}개가 수정 전 내용으로 이미 추가됐어요. 목록에서 수정해 주세요. 한 번 더 누르면 새 상품으로 추가돼요.',
  'prepare.duplicate': '복제',
  'prepare.preBidsNote': '상품명, 설명, 사진, 통화를 바꾸면 사전 입찰이 취소돼요.',

  'import.template': '상품 번호,상품명,시작가,수량,설명,입찰 단위,최저 낙찰가,즉시 구매가,경매 시간(초),사진',
  'import.undo': '되돌리기',
  'import.undoTitle.one': '가져온 상품 {n}개를 삭제할까요?',
  'import.undoTitle.other': '가져온 상품 {n}개를 삭제할까요?',
  'import.undoText':
    '사진과 가져온 뒤에 수정한 내용도 함께 삭제되고 되돌릴 수 없어요. 복제한 상품이 사진을 쓰고 있는 상품은 임시 저장 목록에 남아요.',
  'import.undoPreBids.one': '사전 입찰 {n}건이 취소되고 입찰자에게 알림이 가요.',
  'import.undoPreBids.other': '사전 입찰 {n}건이 취소되고 입찰자에게 알림이 가요.',
  'import.undone.one': '상품 {n}개를 라이브에서 뺐어요',
  'import.undone.other': '상품 {n}개를 라이브에서 뺐어요',
  'import.done.one': '상품 {n}개를 추가했어요',
  'import.done.other': '상품 {n}개를 추가했어요',
};
