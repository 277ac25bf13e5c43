// Prints the first three pages that a site's search finds, with the scripts that a browser runs: node search.mjs SITE QUESTION
import console from "node:console";
import { readFileSync } from "node:fs";
import process from "node:process";
import vm from "node:vm";

const [site, question] = process.argv.slice(2);
const listeners = [];
const worker = vm.createContext({ console, addEventListener: (_, listener) => listeners.push(listener) });
worker.self = worker;
const send = (message) =>
  new Promise((resolve) => {
    worker.postMessage = resolve;
    for (const listener of listeners) listener({ data: message });
  });

const page = { window: {}, Worker: Object, Blob: Array, URL: { createObjectURL: ([[source]]) => vm.runInContext(source, worker) } };
for (const script of ["worker.js", "search_index.js"]) vm.runInNewContext(readFileSync(`${site}/search/${script}`, "utf8"), page);

await send({ type: 0, data: { ...page.__index, options: {} } });
const { data } = await send({ type: 2, data: question });
for (const [best] of data.items.slice(0, 3)) console.log(best.location);
