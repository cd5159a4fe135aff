// Prints koffi's structures for ../conformance/layouts.py.
"use strict";
const { structs } = require("fencelock/native.js");

for (const [struct, { size, members }] of Object.entries(structs)) {
  console.log(`${struct} ${size}`);
  for (const { name, offset, type } of Object.values(members)) console.log(`${struct}.${name} ${offset} ${type.size}`);
}
