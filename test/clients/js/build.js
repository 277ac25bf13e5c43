// Builds the client into node_modules, so that the tests import it by its name, as users do. Then checks the types of the recipes and
// of the README's examples, and compiles them with the tests, whose types are not checked.
import { execFileSync } from "node:child_process"
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { fileURLToPath } from "node:url"

process.chdir(fileURLToPath(new URL(".", import.meta.url)))
const client = "../../../api/client/js"
const installed = "node_modules/syllecta"

for (const dir of [installed, "copied", "dist"]) rmSync(dir, { recursive: true, force: true })
for (const name of ["package.json", "build.js", "tsconfig.json", "tsconfig.cjs.json", "src"]) {
  cpSync(`${client}/${name}`, `${installed}/${name}`, { recursive: true })
}
mkdirSync("copied")
cpSync(`${client}/recipes`, "copied", { recursive: true })

// Each example is named after its heading. shop.ts and bank.ts have what the examples leave to the reader.
const names = [...readFileSync("shop.ts", "utf8").matchAll(/^export const (\w+)/gm)].map(([, name]) => name)
for (const section of readFileSync(`${client}/README.md`, "utf8").split(/^#+ /m)) {
  for (const [, code] of section.matchAll(/^```ts\n(.*?)^```/gms)) {
    const missing = names.filter((name) => !code.includes(`const ${name} `))
    const file = `copied/readme-${section.split(/\W/)[0].toLowerCase()}.ts`
    const bank = /\b(bank|stripe)\./.test(code) ? 'import { bank, stripe } from "../bank.js"\n' : ""
    writeFileSync(file, `import { ${missing} } from "../shop.js"\n${bank}${code}`, { flag: "wx" })
  }
}

const tsc = (...args) => execFileSync("node_modules/.bin/tsc", args, { stdio: "inherit" })
execFileSync(process.execPath, [`${installed}/build.js`], { stdio: "inherit" })
tsc("-p", "tsconfig.examples.json")
tsc("--noCheck")
