"""Sets up the theme's search: the weights of the pages, the ranking of search.js, and the scripts that it needs under file://."""

import json
import shutil
from fnmatch import fnmatchcase
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.plugins import event_priority
from mkdocs.structure.pages import Page

# Under file://, a browser starts no worker from a file, but it does start one from a blob. The search is the theme's only worker.
WORKER = 'window.Worker = Worker.bind(null, URL.createObjectURL(new Blob([%s], {type: "text/javascript"})), {});\n'


def on_page_markdown(_markdown: str, page: Page, config: MkDocsConfig, **_: object) -> None:
    weights = config.extra["search_weights"]
    weight = next((weights[pattern] for pattern in weights if fnmatchcase(page.file.src_uri, pattern)), 1)
    page.meta["search"] = {"boost": weight, "exclude": weight == 0}


@event_priority(-100)  # after the theme has written its index
def on_post_build(config: MkDocsConfig) -> None:
    site = Path(config.site_dir)
    scripts = site / "assets/javascripts"
    [worker] = scripts.glob("workers/search.*.js")
    source = Path(__file__).with_name("search.js").read_text() + worker.read_text()
    (site / "search/worker.js").write_text(WORKER % json.dumps(source))
    # The theme loads this script under file://, where it cannot fetch JSON.
    (site / "search/search_index.js").write_text("var __index = " + (site / "search/search_index.json").read_text())

    # The stemmers of other languages and the source maps would add 2 MB to each package.
    shutil.rmtree(scripts / "lunr")
    shutil.rmtree(scripts / "workers")
    for source_map in site.glob("assets/*/*.map"):
        source_map.unlink()
