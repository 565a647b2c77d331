/** Korean strings for appointing moderators and for the chat's settings. */
import type { moderation as en } from '../en/moderation';

export const moderation: Record<keyof typeof en, string> = {
  'moderators.title': '채팅 매니저',
  'moderators.name': '매니저의 아이디 또는 프로필 링크',
  'moderators.hint': '매니저는 메시지 고정·삭제, 채팅 금지, 금칙어 등록을 할 수 있어요. 경매는 진행할 수 없어요.',
  'moderators.add': '추가',
  'moderators.appoint': '{name}님을 매니저로 지정',
  'moderators.remove': '{name}님 매니저 해제',
  'moderators.previous': '지난 라이브의 매니저:',
  'moderators.unknown': '사용자를 찾을 수 없어요. 철자를 확인하거나 프로필 링크를 붙여 넣어 주세요.',
  'chat.announcement': '공지 내용',
  'chat.wordToBlock': '등록할 금칙어',
};
