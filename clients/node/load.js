"use strict";
// Finds the native files. A bundler moves this code away from them: they are then in the installed package.
const fs = require("node:fs");
const { createRequire } = require("node:module");
const path = require("node:path");

/** @returns {[typeof import("koffi"), string]} koffi, and the path of libfencelock */
function locate() {
  const file = path.join(__dirname, "libfencelock.so");
  if (fs.existsSync(file)) return [require("koffi"), file];
  try {
    const installed = createRequire(path.resolve(file)).resolve("fencelock/libfencelock.so");
    return [createRequire(installed)("koffi"), installed];
  } catch (cause) {
    throw new Error(`cannot find Fencelock's native library from ${__dirname}: a bundle cannot contain it. ` +
      'Mark "fencelock" as external in the bundler, and install the package where the bundle runs', { cause });
  }
}

const [koffi, file] = locate();

module.exports = { koffi, library: koffi.load(file), host: koffi.load(null) };
