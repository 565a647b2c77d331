// The presentation of each kind of activity.
import { expect, it } from 'vitest';
import { Bell, Trophy } from '../../icons';
import { appearanceOf } from '../kinds';

it('gives a known kind its own heading, icon and tone', () => {
  expect(appearanceOf('won')).toEqual({ heading: 'inbox.kind.won', Icon: Trophy, tone: 'good' });
});

it.each(['from_a_newer_server', 'constructor'])('shows the unknown kind %s as a generic activity', (kind) => {
  expect(appearanceOf(kind)).toEqual({ heading: 'inbox.kind.other', Icon: Bell });
});
