/** English strings for refused fields, and for records that changed while a form was open. */
export const forms = {
  'form.invalid': 'This isn’t accepted. Check it and try again.',
  'form.required': 'Fill in this field.',
  'form.atMost': 'Enter at most {limit}.',
  'form.atLeast': 'Enter at least {limit}.',
  'form.characters': '{n} characters',
  'form.tooMany': 'You can add at most {limit}.',
  'conflict.title': 'Not saved: this was changed while you were editing',
  'conflict.text': 'The form now has these changes, and what you entered. Check it and save again.',
  'conflict.before': 'Was',
  'conflict.after': 'Now',
  'conflict.both': 'You changed this too. Saving replaces this change with yours.',
  'conflict.takeTheirs': 'Use this instead of mine',
  'conflict.empty': '(empty)',
  'conflict.on': 'On',
  'conflict.off': 'Off',
} as const;
