/** Where the pages start. */
import { render } from 'preact';
import { App, preloadPage } from './app';
import { lang, loadLang, withStrings } from './i18n';
import { reloadWhenBack } from './net/reload';
import './state/theme';
import { endCompositionOnSubmit } from './ui/kit/composition';
import { guardUnsavedForms } from './ui/kit/dialog';
import { focusInvalidFields } from './ui/kit/invalid';
import { keepTextTranslatable } from './ui/kit/translatable';
import './styles/base.css';
import './styles/frame.css';

const root = document.getElementById('app');
keepTextTranslatable();
guardUnsavedForms();
focusInvalidFields();
endCompositionOnSubmit();
preloadPage();
const view = location.pathname.startsWith('/payments/')
  ? withStrings(import('./pages/paymentform'), 'orders', 'pages').then((page) => page.default)
  : loadLang(lang.value).then(() => App);
view.then((View) => root && render(<View />, root), () => reloadWhenBack(() => true, () => undefined));
