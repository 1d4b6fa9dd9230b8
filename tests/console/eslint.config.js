// The paths are relative to the repository's root, where `make lint` runs.

import js from '@eslint/js';
import globals from 'globals';

/** Properties that parse a string as markup. The Content Security Policy blocks them too, but only at run time. */
const MARKUP_SINKS = ['innerHTML', 'outerHTML', 'insertAdjacentHTML', 'setHTMLUnsafe', 'createContextualFragment', 'srcdoc'];

export default [
  js.configs.recommended,
  {
    rules: {
      eqeqeq: ['error', 'always', { null: 'ignore' }],
      'no-eval': 'error',
      'no-implied-eval': 'error',
      'no-new-func': 'error',
      'no-unassigned-vars': 'error',
      'no-useless-assignment': 'error',
      'no-var': 'error',
      'prefer-const': ['error', { destructuring: 'all' }],
      'preserve-caught-error': 'error',
      'no-restricted-properties': ['error', ...MARKUP_SINKS.map((property) => ({ property, message: 'Build elements with h().' }))],
    },
  },
  { files: ['api/src/console/assets/*.js'], languageOptions: { globals: globals.browser } },
  { files: ['tests/console/*.js'], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
];
