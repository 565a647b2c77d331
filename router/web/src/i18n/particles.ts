/** Korean particles, whose form depends on whether the preceding word ends in a consonant (batchim). */

type Ending = 'vowel' | 'rieul' | 'consonant';

const FIRST_SYLLABLE = 0xac00;
const FINALS_PER_VOWEL = 28;
const FINAL_RIEUL = 8;

/** How a word ends when it is read in Korean. For Latin words this is an approximation from the spelling. */
function endingOf(text: string): Ending {
  const word = text.normalize('NFC').replace(/[^\p{L}\p{N}]+$/u, '');
  if (/^\$[\d,.]+$/.test(word)) return 'vowel';
  if (/^₩[\d,]+$/.test(word)) return 'consonant';
  if (/[가-힣]$/.test(word)) {
    const final = (word.charCodeAt(word.length - 1) - FIRST_SYLLABLE) % FINALS_PER_VOWEL;
    if (final === 0) return 'vowel';
    return final === FINAL_RIEUL ? 'rieul' : 'consonant';
  }
  if (/(?:[178lLR]|le)$/.test(word)) return 'rieul';
  return /(?:[036mnMN]|ng|ck|ook)$/.test(word) ? 'consonant' : 'vowel';
}

/** Chooses between a particle's form after a consonant (`이`, `으로`) and its form after a vowel (`가`, `로`). */
export function particle(word: string, afterConsonant: string, afterVowel: string): string {
  const ending = endingOf(word);
  return ending === 'vowel' || (ending === 'rieul' && afterConsonant.startsWith('으로')) ? afterVowel : afterConsonant;
}
