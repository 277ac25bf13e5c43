"""Forwards the links that docs/moved.json lists. Only the browser sees the fragment of a URL, so theme/moved.js chooses the target."""

import json
from html import escape
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import Files
from mkdocs.structure.pages import Page
from mkdocs.utils import get_relative_url, write_file

REDIRECT = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="robots" content="noindex">
<title>This page has moved</title>
{table}
<script src="{script}"></script>
<noscript><meta http-equiv="refresh" content="0; url={target}"></noscript>
<a href="{target}">This page has moved.</a>
</html>
"""


def in_site(link: str) -> tuple[str, str]:
    """Returns the HTML file and the fragment of a link that is relative to docs."""
    page, mark, anchor = link.partition("#")
    if page == "README.md":
        page = "CONTENTS.md"  # as build.sh names it
    page = page.replace("README.md", "index.md")
    return page.removesuffix(".md") + ".html", mark + anchor


def read_targets() -> dict[str, dict[str, str]]:
    """Returns the new URLs, by the old file and then by the old fragment."""
    table = Path(__file__).parents[4] / "docs/moved.json"
    found: dict[str, dict[str, str]] = {}
    for old, new in json.loads(table.read_text()).items():
        old_file, old_fragment = in_site(old)
        new_file, new_fragment = in_site(new)
        found.setdefault(old_file, {})[old_fragment] = get_relative_url(new_file, old_file) + new_fragment
    return found


targets = read_targets()
moved_files = [file for file in targets if "" in targets[file]]


def table_of(file: str) -> str:
    return f'<meta name="moved" content="{escape(json.dumps(targets[file]))}">'


def on_files(files: Files, **_: object) -> Files:
    """Leaves out the pointers that the repository keeps at some former paths, because redirects replace them."""
    return Files([file for file in files if file.dest_uri not in moved_files])


def on_post_page(html: str, page: Page, **_: object) -> str:
    if page.file.dest_uri not in targets:
        return html
    return html.replace("</head>", table_of(page.file.dest_uri) + "</head>", 1)


def on_post_build(config: MkDocsConfig) -> None:
    for file in moved_files:
        html = REDIRECT.format(table=table_of(file), script=get_relative_url("moved.js", file), target=escape(targets[file][""]))
        write_file(html.encode(), f"{config.site_dir}/{file}")
