// names.js DIRECTORY: the exports and the declared types of the package that is installed there.
const load = require("node:module").createRequire(`${process.argv[2]}/`);
const ts = load("typescript");

const types = load.resolve("fencelock").replace(/\.js$/, ".d.ts");
const program = ts.createProgram([types], { lib: ["lib.es5.d.ts"], types: [], strict: false });
const checker = program.getTypeChecker();
const isOurs = (symbol) => symbol.declarations?.some((d) => !program.isSourceFileDefaultLibrary(d.getSourceFile()));

for (const symbol of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(types)))) {
  const value = load("fencelock")[symbol.name];
  console.log(`declares ${symbol.name}`);
  if (value !== undefined) console.log(`exports ${symbol.name}`);
  for (const member of checker.getDeclaredTypeOfSymbol(symbol).getProperties().filter(isOurs)) {
    if (member.name.startsWith("__")) continue;
    const name = `${symbol.name}.${member.name}`;
    console.log(`declares ${name}`);
    if (member.flags & ts.SymbolFlags.Method && member.name in (value?.prototype ?? {})) console.log(`exports ${name}`);
    for (const signature of checker.getTypeOfSymbol(member).getCallSignatures()) {
      signature.parameters.forEach((parameter, position) => {
        console.log(`declares ${name}(${position})`);
        for (const option of checker.getTypeOfSymbol(parameter).getProperties().filter(isOurs))
          console.log(`declares ${name}(${position}).${option.name}`);
      });
    }
  }
}
