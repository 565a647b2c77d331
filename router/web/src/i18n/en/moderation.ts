/** English strings for appointing moderators and for the chat's settings. */
export const moderation = {
  'moderators.title': 'Moderators',
  'moderators.name': 'Moderator’s username or profile link',
  'moderators.hint': 'Moderators can pin and delete messages, mute people and block words. They can’t run lots.',
  'moderators.add': 'Add',
  'moderators.appoint': 'Make {name} a moderator',
  'moderators.remove': 'Remove {name} as a moderator',
  'moderators.previous': 'From your last show:',
  'moderators.unknown': 'No one has that username. Check the spelling, or paste their profile link.',
  'chat.announcement': 'Announcement',
  'chat.wordToBlock': 'Word to block',
};
