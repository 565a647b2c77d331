/** Korean strings for refused fields, and for records that changed while a form was open. */
import type { forms as en } from '../en/forms';

export const forms: Record<keyof typeof en, string> = {
  'form.invalid': '사용할 수 없는 값이에요. 다시 확인해 주세요.',
  'form.required': '이 항목을 입력해 주세요.',
  'form.atMost': '{limit} 이하로 입력해 주세요.',
  'form.atLeast': '{limit} 이상으로 입력해 주세요.',
  'form.characters': '{n}자',
  'form.tooMany': '최대 {limit}개까지 추가할 수 있어요.',
  'conflict.title': '작성하는 동안 내용이 변경되어 저장하지 않았어요',
  'conflict.text': '아래 변경 사항을 반영했고, 입력한 내용은 그대로 두었어요. 확인한 뒤 다시 저장해 주세요.',
  'conflict.before': '변경 전',
  'conflict.after': '변경 후',
  'conflict.both': '나도 수정한 항목이에요. 저장하면 이 변경 대신 내가 입력한 내용이 적용돼요.',
  'conflict.takeTheirs': '내 입력 대신 이 내용 사용',
  'conflict.empty': '(없음)',
  'conflict.on': '켜짐',
  'conflict.off': '꺼짐',
};
