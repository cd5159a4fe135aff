// declarations.js DIRECTORY FILE.d.ts...: the types that these files declare. TypeScript is installed in DIRECTORY.
// An input has one fact for each type that it accepts, so it may accept more later. A result keeps its type, although
// it may gain string literals.
const fs = require("node:fs");
const ts = require("node:module").createRequire(`${process.argv[2]}/`)("typescript");

const parse = (file) => ts.createSourceFile(file, fs.readFileSync(file, "utf8"), ts.ScriptTarget.Latest, true);
const statements = process.argv.slice(3).flatMap((file) => [...parse(file).statements]);
const aliases = new Map(statements.filter(ts.isTypeAliasDeclaration).map((alias) => [alias.name.text, alias.type]));
const printer = ts.createPrinter({ removeComments: true });
const has = (node, modifier) => (ts.getCombinedModifierFlags(node) & modifier) !== 0;

function textOf(type) {
  if (ts.isTypeLiteralNode(type)) return "an object";
  if (ts.isFunctionTypeNode(type)) return "a function";
  return printer.printNode(ts.EmitHint.Unspecified, type, type.getSourceFile()).replace(/\s+/g, " ");
}

function alternatives(type) {
  if (ts.isParenthesizedTypeNode(type)) return alternatives(type.type);
  if (ts.isUnionTypeNode(type)) return type.types.flatMap(alternatives);
  const alias = aliases.get(type.getText());
  return alias ? alternatives(alias) : [type];
}

function describeType(name, type, isInput) {
  const parts = alternatives(type);
  for (const part of parts) {
    if (isInput || ts.isLiteralTypeNode(part)) console.log(`${name} may be ${textOf(part)}`);
    if (ts.isTypeLiteralNode(part)) describeObject(name, part.members, isInput);
    if (ts.isFunctionTypeNode(part)) describeSignature(name, part, isInput);
  }
  const kinds = new Set(parts.map((part) => textOf(part).replace(/^".*"$/, "a literal")));
  if (!isInput) console.log(`${name} is ${[...kinds].sort().join(" or ")}`);
}

function describeSignature(name, { parameters, type }, isCallback) {
  parameters.forEach((parameter, position) => describeType(`${name}(${position})`, parameter.type, !isCallback));
  if (type) describeType(`${name}()`, type, isCallback);
  if (isCallback) return; // it may ignore a new argument
  const required = parameters.filter((parameter) => !parameter.questionToken && !parameter.dotDotDotToken);
  for (let count = required.length; count <= parameters.length; count++) console.log(`${name} takes ${count} arguments`);
}

function describeMember(owner, member, isInput) {
  if (has(member, ts.ModifierFlags.Private)) return;
  const name = `${has(member, ts.ModifierFlags.Static) ? "static " : ""}${owner}.${member.name?.getText() ?? "new"}`;
  if (member.parameters) return describeSignature(name, member, false);
  describeType(name, member.type, isInput);
  if (!isInput && !member.questionToken) console.log(`${name} is always present`);
  if (!has(member, ts.ModifierFlags.Readonly)) console.log(`${name} is writable`);
}

// Programs write such objects themselves, if only in their tests, so a new member must be optional.
function describeObject(name, members, isInput) {
  const required = members.filter((member) => member.name && !member.questionToken);
  console.log(`${name} requires {${required.map((member) => member.name.getText()).sort().join(", ")}}`);
  for (const member of members) describeMember(name, member, isInput);
}

for (const statement of statements.filter((one) => one.name && has(one, ts.ModifierFlags.Export))) {
  const name = statement.name.text;
  for (const base of statement.heritageClauses?.flatMap((clause) => clause.types) ?? [])
    console.log(`${name} extends ${textOf(base)}`);
  if (ts.isFunctionDeclaration(statement)) describeSignature(name, statement, false);
  if (ts.isClassDeclaration(statement)) statement.members.forEach((member) => describeMember(name, member, false));
  if (ts.isInterfaceDeclaration(statement)) describeObject(name, statement.members, name.endsWith("Options"));
  // A conditional type gains a branch with each driver, so only a compiled program can check it.
  if (ts.isTypeAliasDeclaration(statement) && !ts.isConditionalTypeNode(statement.type))
    describeType(name, statement.type, true);
}
