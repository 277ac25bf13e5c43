"""Checks the links that packaging/manual has pointed at the repository, which MkDocs takes for external links."""

import logging
import re
from pathlib import Path
from urllib.parse import unquote

from mkdocs.structure.pages import Page

log = logging.getLogger("mkdocs.hooks")
checkout = Path(__file__).parents[4]
in_repository = re.compile(r'(?:href|src)="https://github\.com/syllecta/syllecta/(?:blob|raw)/[^/"]+/([^"#]*)')


def on_page_content(html: str, page: Page, **_: object) -> None:
    for path in in_repository.findall(html):
        if not (checkout / unquote(path)).exists():
            log.warning("%s links to %s, which does not exist", page.file.src_uri, path)
