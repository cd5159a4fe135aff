const globals = require("globals");

module.exports = [
  require("@eslint/js").configs.recommended,
  { ignores: ["src/http/dashboard/**"], languageOptions: { globals: globals.node } },
  { files: ["src/http/dashboard/**", "tests/browser/**"], languageOptions: { globals: globals.browser } },
];
