"""Makes MkDocs parse the pages with markdown-it, which follows the same specification as GitHub.

Python-Markdown, the default, breaks lists that are indented by fewer than four spaces, and numbers repeated headings differently.
MkDocs still gets the tree of each page, from which it makes the table of contents and checks the links.
"""

from collections.abc import Iterable
from xml.etree import ElementTree

import pygments
from markdown import Extension, Markdown
from markdown_it import MarkdownIt
from mdit_py_plugins.anchors import anchors_plugin
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.exceptions import PluginError
from pygments.formatters import HtmlFormatter
from pygments.lexers import get_lexer_by_name
from pygments.util import ClassNotFound


def highlight(code: str, language: str, _attributes: str) -> str:
    try:
        spans = pygments.highlight(code, get_lexer_by_name(language, stripnl=False), HtmlFormatter(nowrap=True))
    except ClassNotFound:
        return ""  # markdown-it then writes the plain code
    return f'<pre class="highlight"><code>{spans}</code></pre>'


parser = MarkdownIt("commonmark", {"highlight": highlight}).enable(["table", "strikethrough"]).use(anchors_plugin, max_level=6)


def parse(lines: Iterable[str]) -> ElementTree.ElementTree:
    html = parser.render("\n".join(lines))
    try:
        root = ElementTree.fromstring(f"<div>{html}</div>")
    except ElementTree.ParseError as error:
        line = html.split("\n")[error.position[0] - 1]
        raise PluginError(f"the page has HTML that is not well-formed; close each tag, or put it in backticks. See: {line}") from error
    for element in root.iter():
        if element.tag == "a" and "href" not in element.attrib:
            element.tag = "span"  # MkDocs takes every <a> for a link
        # Python-Markdown would write the text "&lt;" as it is, and the browser would show "<".
        element.text = element.text and element.text.replace("&", "&amp;")
        element.tail = element.tail and element.tail.replace("&", "&amp;")
    return ElementTree.ElementTree(root)


class GitHubMarkdown(Extension):
    def extendMarkdown(self, md: Markdown) -> None:
        md.parser.parseDocument = parse  # type: ignore[method-assign]
        for name in ("normalize_whitespace", "fenced_code_block", "html_block"):
            md.preprocessors.deregister(name)
        for name in ("inline", "prettify"):
            md.treeprocessors.deregister(name)


def on_config(config: MkDocsConfig) -> None:
    config.markdown_extensions.append(GitHubMarkdown())  # type: ignore[arg-type]  # MkDocs passes objects on, too
