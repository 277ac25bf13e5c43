// Forwards a link to a page or section that has moved. redirects.py lists the new URLs by their old fragments, with "" for a whole page.
function forwardMovedLink() {
  const moved = JSON.parse(document.querySelector('meta[name="moved"]')?.content ?? "{}");
  const target = moved[location.hash] ?? moved[""];
  if (!target) {
    return;
  }
  const url = new URL(target, location.href);
  const sectionKeptItsName = !(location.hash in moved) && !url.hash;
  if (sectionKeptItsName) {
    url.hash = location.hash;
  }
  location.replace(url);
}

forwardMovedLink();
addEventListener("hashchange", forwardMovedLink);
