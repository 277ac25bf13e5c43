// Prints where a browser ends up when it opens a link in the manual's site: node redirect.mjs DIRECTORY LINK
import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { runInNewContext } from "node:vm";

const site = pathToFileURL(`${process.argv[2]}/`);
const location = new URL(process.argv[3], site);
location.replace = (url) => {
  location.href = url;
};

const html = readFileSync(location, "utf8");
const script = new URL(html.match(/<script src="([^"]*moved\.js)"/)[1], location);
const content = html.match(/<meta name="moved" content="([^"]*)"/)?.[1].replaceAll("&quot;", '"');
const document = { querySelector: () => ({ content }) };
runInNewContext(readFileSync(script, "utf8"), { location, document, URL, addEventListener() {} });

readFileSync(location); // fails if the target is missing
console.log(location.href.slice(site.href.length));
